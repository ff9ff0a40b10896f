// Package fastcdc finds the chunk boundaries that docs/reference/formats.md specifies: FastCDC 2020 with the parameters
// of the Remote Execution API.
package fastcdc

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"io"
	"math/bits"
)

// The average chunk size is a power of two in this range.
const (
	AverageMin = 16 << 10
	AverageMax = 1 << 20
)

// masks is indexed by the number of bits that are set.
var masks = [...]uint64{
	12: 0xd90103530000, 0xd90303530000, 0xd90313530000, 0xd90f03530000, 0xd90303537000, 0xd90703537000,
	0xd90707537000, 0xd91707537000, 0xd91747537000, 0xd91767537000, 0xd93767537000,
}

var gear = func() (table [256]uint64) {
	for i := range table {
		sum := md5.Sum(bytes.Repeat([]byte{byte(i)}, 64))
		table[i] = binary.BigEndian.Uint64(sum[:])
	}
	return table
}()

// NewScanner returns a scanner whose tokens are the chunks of the content.
func NewScanner(content io.Reader, average int) *bufio.Scanner {
	return newScanner(content, 4*average, func(data []byte) int { return Cut(data, average) })
}

// NewFixedScanner is NewScanner for chunks of one size.
func NewFixedScanner(content io.Reader, size int) *bufio.Scanner {
	return newScanner(content, size, func(data []byte) int { return min(len(data), size) })
}

func newScanner(content io.Reader, longest int, cut func([]byte) int) *bufio.Scanner {
	scanner := bufio.NewScanner(content)
	scanner.Buffer(make([]byte, 4*longest), 4*longest)
	scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if len(data) == 0 || len(data) < longest && !atEOF {
			return 0, nil, nil
		}
		length := cut(data)
		return length, data[:length], nil
	})
	return scanner
}

// Cut returns the length of the first chunk. The data must have four times the average, unless the content ends with it.
func Cut(data []byte, average int) int {
	data = data[:min(len(data), 4*average)]
	exponent := bits.TrailingZeros(uint(average))
	mask, hash := masks[exponent+2], uint64(0)
	// An unpaired last byte is not tested.
	for at := average / 4; at < len(data)&^1; at++ {
		if at == average {
			mask = masks[exponent-2]
		}
		if hash = hash<<1 + gear[data[at]]; hash&mask == 0 {
			return at
		}
	}
	return len(data)
}
