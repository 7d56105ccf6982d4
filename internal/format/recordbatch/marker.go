package recordbatch

import "encoding/binary"

// Commits reports whether a marker commits; ok is false for a batch that is none.
func Commits(marker []byte) (commit, ok bool) {
	const kind = HeaderSize + 8 // behind the record's length, attributes, deltas, and the key's length and version
	if h, err := ReadHeader(marker); err != nil || !h.Control || len(marker) <= kind {
		return false, false
	}
	return marker[kind] == 1, true
}

// Marker makes the control batch that ends a producer's transaction. Its time is in milliseconds.
func Marker(producer int64, epoch int16, commit bool, coordinator int32, millis int64) []byte {
	kind := byte(0)
	if commit {
		kind = 1
	}
	value := binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(coordinator))
	record := append([]byte{0, 0, 0, 8, 0, 0, 0, kind, byte(len(value)) * 2}, value...)
	record = append(record, 0)
	b := append(make([]byte, HeaderSize), byte(len(record))*2)
	b = append(b, record...)
	be := binary.BigEndian
	be.PutUint32(b[atLength:], uint32(len(b)-atEpoch))
	b[atMagic] = 2
	be.PutUint16(b[atAttributes:], bitTransactional|bitControl)
	be.PutUint64(b[atFirstTime:], uint64(millis))
	be.PutUint64(b[atMaxTime:], uint64(millis))
	be.PutUint64(b[atProducer:], uint64(producer))
	be.PutUint16(b[atFencing:], uint16(epoch))
	be.PutUint32(b[atSequence:], ^uint32(0))
	be.PutUint32(b[atRecords:], 1)
	be.PutUint32(b[atChecksum:], checksum(b))
	return b
}
