package rdb

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRelabel(t *testing.T) {
	for _, version := range []uint16{newestRedis, valkeyVersion} {
		for _, body := range []string{"\x00\x01x", "\x02\x01\x01m", "\x04\x01\x01f\x01v"} {
			payload := appendFooterOf(version, []byte(body), 0)
			original := bytes.Clone(payload)
			relabeled := Relabel(payload)
			require.Equal(t, original, payload, "the client's argument must not change")
			require.False(t, Later(relabeled))
			require.Equal(t, body, string(relabeled[:len(relabeled)-payloadFooter]))
			_, err := ParsePayload(relabeled, ReaderOptions{})
			require.NoError(t, err)
		}
	}
	for rdbType := TypeSetListpack; rdbType <= 255; rdbType++ {
		require.Nil(t, Relabel(appendFooterOf(newestRedis, []byte{byte(rdbType)}, 0)), "version 10 lacks type %d", rdbType)
	}
}
