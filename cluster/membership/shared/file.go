package shared

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// fileHeader is the first line of the file: the format and the CRC-32C of the rest.
const fileHeader = "sextant-shared 1 %08x"

func headerOf(body []byte) string {
	return fmt.Sprintf(fileHeader, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
}

// Encode returns the contents of the register's file.
func (r Register) Encode() string {
	body := encode(r, &r.State)
	return headerOf(body) + "\n" + string(body)
}

// Decode parses the file.
func Decode(file []byte) (r Register, err error) {
	header, body, _ := bytes.Cut(file, []byte("\n"))
	if string(header) != headerOf(body) {
		return Register{}, errors.New("wrong checksum or unknown format")
	}
	line, values, _ := bytes.Cut(body, []byte("\n"))
	if err := json.Unmarshal(line, &r); err != nil {
		return Register{}, err
	}
	err = r.State.readValues(values)
	return r, err
}

func decodeMessage(data []byte) (m Message, err error) {
	line, values, _ := bytes.Cut(data, []byte("\n"))
	if err := json.Unmarshal(line, &m); err != nil || m.State == nil {
		return m, err
	}
	return m, m.State.readValues(values)
}

// encode writes v as a line of JSON, and then the values of its state, each after its length. JSON is too slow for large libraries.
func encode[T Register | Message](v T, s *State) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("shared: %v", err)) // no field can fail
	}
	data = append(data, '\n')
	if s != nil {
		for _, e := range s.Entries {
			data = append(binary.BigEndian.AppendUint32(data, uint32(len(e.Value))), e.Value...)
		}
	}
	return data
}

func (s *State) readValues(data []byte) error {
	if !slices.IsSortedFunc(s.Entries, func(a, b Entry) int { return a.Compare(b.Key) }) {
		return errors.New("the entries are not sorted")
	}
	for i := range s.Entries {
		if len(data) < 4 || uint64(binary.BigEndian.Uint32(data)) > uint64(len(data)-4) {
			return errors.New("a value is cut off")
		}
		end := 4 + int(binary.BigEndian.Uint32(data))
		s.Entries[i].Value, data = Text(data[4:end]), data[end:]
	}
	return nil
}
