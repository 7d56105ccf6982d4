package tantest

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// The layout of a tan log; see log/raftstore/torntail.go.
const (
	blockSize  = 32 << 10
	headerSize = 7

	fullChunk   = 1
	firstChunk  = 2
	middleChunk = 3
	lastChunk   = 4
)

// AppendRecord appends record to log in tan's format. log must end at a record boundary.
func AppendRecord(log, record []byte) []byte {
	for first := true; ; first = false {
		if left := blockSize - len(log)%blockSize; left < headerSize {
			log = append(log, make([]byte, left)...)
		}
		n := min(len(record), blockSize-len(log)%blockSize-headerSize)
		last := n == len(record)
		kind := byte(middleChunk)
		switch {
		case first && last:
			kind = fullChunk
		case first:
			kind = firstChunk
		case last:
			kind = lastChunk
		}
		body := append([]byte{kind}, record[:n]...)
		log = binary.LittleEndian.AppendUint32(log, uint32(xxhash.Sum64(body)))
		log = binary.LittleEndian.AppendUint16(log, uint16(n))
		log = append(log, body...)
		if record = record[n:]; last {
			return log
		}
	}
}
