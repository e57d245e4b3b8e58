package api

import (
	"context"
	"net/http"

	"github.com/sextantdb/sextant/cluster/console/internal/decode"
)

type decodeRequest struct {
	Value []byte `json:"value"`
}

// decode handles one value at a time, which bounds the memory and the CPU time that it takes from the node.
func (s *server) decode(_ context.Context, _ credentials, in decodeRequest) (decode.Result, error) {
	s.decoding.Lock()
	defer s.decoding.Unlock()
	result, err := decode.Value(in.Value)
	if err != nil {
		return result, statusError{http.StatusUnprocessableEntity, err.Error()}
	}
	return result, nil
}
