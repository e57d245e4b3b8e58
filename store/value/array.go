package value

import "github.com/sextantdb/sextant/store/internal/sparse"

// SparseArray is the type through which commands read and edit arrays.
type SparseArray = sparse.Array

const (
	// ArrayMaxIndex is the highest index of an array element.
	ArrayMaxIndex = sparse.MaxIndex
	// ArrayChunkEntries is the largest number of elements that an array stores together.
	ArrayChunkEntries = sparse.ChunkEntries
)

// LargeArray is an array that does not fit in a payload.
type LargeArray struct{ Array SparseArray }

// Type implements Object.
func (*LargeArray) Type() Type { return Array }

// Encoding implements Object.
func (*LargeArray) Encoding() Encoding { return SlicedArray }

// Len implements Object. It does not count gaps.
func (a *LargeArray) Len() int { return a.Array.Count() }

// MemBytes implements Object.
func (a *LargeArray) MemBytes() int64 { return a.Array.MemBytes() }

// Clone implements Object.
func (a *LargeArray) Clone() Object { return &LargeArray{a.Array.Clone()} }

// ReadArray returns the array in v for reading. If v is a payload, the result is view.
func (v *Value) ReadArray(view *SparseArray) *SparseArray {
	if v.Object != nil {
		return &v.Object.(*LargeArray).Array
	}
	*view = sparse.View(v.Payload)
	return view
}
