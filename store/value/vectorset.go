package value

import "github.com/sextantdb/sextant/store/internal/hnsw"

// The types through which commands read and edit vector sets.
type (
	VectorConfig = hnsw.Config
	VectorCursor = hnsw.Cursor
	VectorID     = hnsw.ID
	VectorMatch  = hnsw.Match
	VectorQuery  = hnsw.Query
)

// The values of VectorQuantization, and the limits of a vector set.
const (
	VectorFloat32 = hnsw.Float32
	VectorInt8    = hnsw.Int8
	VectorBinary  = hnsw.Binary

	VectorMaxDim        = hnsw.MaxDim
	VectorMaxLen        = hnsw.MaxLen
	VectorMaxProjection = hnsw.MaxProjection
	VectorMaxPutCost    = hnsw.MaxPutCost
	VectorMinM          = hnsw.MinM
	VectorMaxM          = hnsw.MaxM
)

// Vectors is a vector set. It is an Object at any size.
type Vectors struct{ *hnsw.Set }

// NewVectors returns an empty vector set. REQUIRES: c is within the limits.
func NewVectors(c VectorConfig) Vectors { return Vectors{hnsw.New(c)} }

// LoadPiece adds the argument of VLOADCHUNK to v, or to a new set if v is zero, and returns that set. After an error nothing has changed.
func (v Vectors) LoadPiece(piece []byte) (Vectors, error) {
	s, err := hnsw.LoadPiece(v.Set, piece)
	return Vectors{s}, err
}

// VectorNorm returns the length of a vector, which is not finite if a component is not or if the squares overflow.
func VectorNorm(v []float32) float32 { return hnsw.Norm(v) }

// Type implements Object.
func (Vectors) Type() Type { return VectorSet }

// Encoding implements Object.
func (Vectors) Encoding() Encoding { return Raw }

// Clone implements Object.
func (v Vectors) Clone() Object { return Vectors{v.Set.Clone()} }
