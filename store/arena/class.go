package arena

const (
	pageBits = 12
	pageSize = 1 << pageBits

	// slabMax is the largest block cut from a slab; larger ones are spans.
	slabMax = (256<<10 - slabHeader) / 8 &^ 7

	// spanMax is the largest span within a chunk; larger ones are mapped on their own.
	spanMax = 2 << 20

	// classes is the number of size classes; see buildClasses.
	classes = 116

	// slabMinBlocks is the fewest blocks in a slab, unless it is of the largest kind.
	slabMinBlocks = 10
)

// ClassSize is the size of the block that a request of n bytes gets: for n beyond the
// largest class, n and the span header rounded up to pages, less the header.
func ClassSize(n int) int {
	if n <= slabMax {
		return int(classSize[classOf(n)])
	}
	return (n+spanHeader+pageSize-1)&^(pageSize-1) - spanHeader
}

// Classes is the number of size classes.
const Classes = classes

// Class is the number of the size class of n bytes. ok is false if n exceeds the largest.
func Class(n int) (class int, ok bool) { return classOf(min(n, slabMax)), n <= slabMax }

// classOf is the smallest class that holds n bytes. REQUIRES: n <= slabMax.
func classOf(n int) int { return int(classIndex[(n+7)>>3]) }

// classSize, slabKind and slabBlocks are tables over classes, constant after start.
var classSize, slabKind, slabBlocks, classIndex = buildClasses()

// slabSizes by kind: larger blocks come in larger slabs so that the tail is small.
var slabSizes = [3]int{8 << 10, 32 << 10, 256 << 10}

// buildClasses spaces the classes 8 bytes or about 4 % apart, and then widens each as far as its number of blocks per slab
// allows. Slabs therefore have no unused tail, which would be resident without counting as used memory.
func buildClasses() (size [classes]uint32, kind [classes]uint8, blocks [classes]uint32, index [slabMax/8 + 1]uint8) {
	for i, last, k := 0, 0, 0; last < slabMax; i++ {
		n := last + max(8, last/24&^7)
		if (slabSizes[k]-slabHeader)/n < slabMinBlocks && k+1 < len(slabSizes) {
			k++
		}
		room := slabSizes[k] - slabHeader
		n = room / (room / n) &^ 7
		size[i], kind[i], blocks[i] = uint32(n), uint8(k), uint32(room/n)
		for ; last < n; last += 8 {
			index[last/8+1] = uint8(i)
		}
	}
	return
}

// Stats counts a heap's memory. The zero value counts nothing.
type Stats struct {
	Blocks int64 // blocks in use
	Asked  int64 // bytes asked for in them
	Block  int64 // bytes of those blocks
	Slab   int64 // bytes of the slabs and spans they lie in
	Moves  int64 // blocks that Defrag asked the owner to move and that were moved
}

// Add adds o to s.
func (s *Stats) Add(o Stats) {
	s.Blocks += o.Blocks
	s.Asked += o.Asked
	s.Block += o.Block
	s.Slab += o.Slab
	s.Moves += o.Moves
}

// Ref names a block within its heap: 48 bits, 0 is none.
type Ref uint64

// RefBits is how many bits of a Ref are used.
const RefBits = 48

const (
	slabHeader = 32
	spanHeader = 16
)
