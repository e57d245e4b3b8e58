package shared

import (
	"bytes"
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
	body := append(mustMarshal(r), '\n')
	return headerOf(body) + "\n" + string(body)
}

// Decode parses the file.
func Decode(file []byte) (r Register, err error) {
	header, body, _ := bytes.Cut(file, []byte("\n"))
	if string(header) != headerOf(body) {
		return Register{}, errors.New("wrong checksum or unknown format")
	}
	if err := json.Unmarshal(body, &r); err != nil {
		return Register{}, err
	}
	return r, r.State.validate()
}

func decodeMessage(data []byte) (m Message, err error) {
	if err := json.Unmarshal(data, &m); err != nil || m.State == nil {
		return m, err
	}
	return m, m.State.validate()
}

func (s State) validate() error {
	if !slices.IsSortedFunc(s.Entries, func(a, b Entry) int { return a.Compare(b.Key) }) {
		return errors.New("the entries are not sorted")
	}
	return nil
}

func mustMarshal[T Register | Message](v T) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("shared: %v", err)) // no field can fail
	}
	return data
}
