package rdb

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// redisArray has the cursor 5 and an element of each tag.
const redisArray = "\x04\x01\x04" + "\x00\x03\x01a" + "\x02\x01\xff\xff\xff\xff\xff\xff\xff\xff" +
	"\x03\x02\x00\x00\x00\x00\x00\x00\xf0\x3f" + "\x81\xff\xff\xff\xff\xff\xff\xff\xfe\x00\x08abcdefgh"

func arrayText(v *Value) string {
	a := (*value.Value)(v).ReadArray(new(value.SparseArray))
	text := fmt.Append(nil, a.Count(), a.Cursor)
	a.Scan(0, value.ArrayMaxIndex, func(index uint64, element []byte) bool {
		text = fmt.Appendf(text, " %d=%s", index, element)
		return true
	})
	return string(text)
}

func TestArrayOfRedis(t *testing.T) {
	v, err := ParsePayload(footed(TypeArray, redisArray), ReaderOptions{})
	require.NoError(t, err)
	require.Equal(t, "4 5 0=a 2=-1 3=1.0 18446744073709551614=abcdefgh", arrayText(&v))
}

func TestInvalidArrays(t *testing.T) {
	const beyondMaxIndex = "\x81" + never
	for reason, body := range map[string]string{
		"empty key":           "\x00\x00",
		"cursor flag 2":       "\x01\x02\x00\x00\x00\x01a",
		"offset 3: invalid":   "\x01\x01" + beyondMaxIndex + "\x00\x00\x01a",
		"invalid array index": "\x01\x00" + beyondMaxIndex + "\x00\x01a",
		"element tag 4":       "\x01\x00\x00\x04\x01a",
	} {
		_, err := ParsePayload(footed(TypeArray, body), ReaderOptions{})
		require.ErrorContains(t, err, reason)
	}
}

// A node with rdb-dialect valkey writes these types into files of Valkey's version.
func TestRedisOnlyTypesLoadUnderValkeyVersion(t *testing.T) {
	for rdbType, body := range map[byte]string{TypeArray: redisArray, TypeStreamListpacks5: givenBack} {
		_, err := ParsePayload(appendFooterOf(valkeyVersion, append([]byte{rdbType}, body...), 0), ReaderOptions{})
		require.NoError(t, err, typeName(rdbType))
	}
}

func FuzzArrayPayload(f *testing.F) {
	f.Add(redisArray)
	unordered := Encoder{}
	unordered.Len(200)
	unordered.Len(0)
	for i := range uint64(200) {
		unordered.Len(i * 77 % 190)
		unordered.Len(arrayString)
		unordered.Int(int64(i))
	}
	f.Add(string(unordered.buf))
	f.Fuzz(func(t *testing.T, body string) {
		v, err := ParsePayload(footed(TypeArray, body), ReaderOptions{})
		if err != nil {
			return
		}
		again, err := ParsePayload(AppendPayload(nil, &v, WriterOptions{}), ReaderOptions{})
		require.NoError(t, err)
		require.Equal(t, arrayText(&v), arrayText(&again))
	})
}
