package recordbatch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
)

// Places in a batch. Integers are big endian; the checksum is CRC-32C of all that follows it.
//
//	base offset i64 · length i32 · leader epoch i32 · magic i8 = 2 · checksum u32 · attributes i16 · last offset delta i32 ·
//	first timestamp i64 · max timestamp i64 · producer id i64 · producer epoch i16 · base sequence i32 · records i32 · record*
const (
	atBase       = 0
	atLength     = 8
	atEpoch      = 12
	atMagic      = 16
	atChecksum   = 17
	atAttributes = 21
	atLastDelta  = 23
	atFirstTime  = 27
	atMaxTime    = 35
	atProducer   = 43
	atFencing    = 51
	atSequence   = 53
	atRecords    = 57
	// HeaderSize is the length of a batch without records.
	HeaderSize = 61
)

// The bits of the attributes.
const (
	codecBits        = 0x07
	bitAppendTime    = 0x08
	bitTransactional = 0x10
	bitControl       = 0x20
)

// What is wrong with a batch.
var (
	ErrFormat   = errors.New("not a record batch of format 2")
	ErrChecksum = errors.New("the checksum of a record batch is wrong")
	ErrCodec    = errors.New("a record batch is compressed in an unknown way")
	ErrTooLarge = errors.New("a record batch unpacks to too many bytes")
)

// Header is what a batch says of its records. Timestamps are milliseconds.
type Header struct {
	BaseOffset     int64
	Codec          Codec
	AppendTime     bool // MaxTimestamp is the time of every record
	Transactional  bool
	Control        bool // it ends a transaction and has no records of users
	LastDelta      int32
	FirstTimestamp int64
	MaxTimestamp   int64
	ProducerID     int64 // -1: none
	ProducerEpoch  int16
	BaseSequence   int32
	Records        int32
}

// Size returns how many bytes the batch takes that b begins with, of which b may hold only a part.
func Size(b []byte) (int, error) {
	if len(b) < atEpoch {
		return 0, ErrFormat
	}
	length := int32(binary.BigEndian.Uint32(b[atLength:]))
	if length < HeaderSize-atEpoch {
		return 0, fmt.Errorf("%w: its length is %d", ErrFormat, length)
	}
	return atEpoch + int(length), nil
}

// ReadHeader reads the header of a batch that is known to be whole.
func ReadHeader(b []byte) (Header, error) {
	if len(b) < HeaderSize || b[atMagic] != 2 {
		return Header{}, ErrFormat
	}
	be := binary.BigEndian
	attributes := be.Uint16(b[atAttributes:])
	return Header{
		BaseOffset: int64(be.Uint64(b[atBase:])), Codec: Codec(attributes & codecBits), AppendTime: attributes&bitAppendTime != 0,
		Transactional: attributes&bitTransactional != 0, Control: attributes&bitControl != 0,
		LastDelta: int32(be.Uint32(b[atLastDelta:])), FirstTimestamp: int64(be.Uint64(b[atFirstTime:])), MaxTimestamp: int64(be.Uint64(b[atMaxTime:])),
		ProducerID: int64(be.Uint64(b[atProducer:])), ProducerEpoch: int16(be.Uint16(b[atFencing:])),
		BaseSequence: int32(be.Uint32(b[atSequence:])), Records: int32(be.Uint32(b[atRecords:])),
	}, nil
}

// Check reads the header of the batch that all of b is, sent by a stranger: its length, format,
// checksum and numbers must fit.
func Check(b []byte) (Header, error) {
	size, err := Size(b)
	if err != nil {
		return Header{}, err
	}
	if size != len(b) {
		return Header{}, fmt.Errorf("%w: it has %d bytes and says %d", ErrFormat, len(b), size)
	}
	h, err := ReadHeader(b)
	if err != nil {
		return Header{}, err
	}
	if binary.BigEndian.Uint32(b[atChecksum:]) != checksum(b) {
		return Header{}, ErrChecksum
	}
	if h.Records < 1 || h.LastDelta != h.Records-1 || h.LastDelta == math.MaxInt32 {
		return Header{}, fmt.Errorf("%w: %d records, the last of which is number %d", ErrFormat, h.Records, h.LastDelta)
	}
	if h.Codec > Zstd {
		return Header{}, fmt.Errorf("%w: %d", ErrCodec, h.Codec)
	}
	return h, nil
}

func checksum(b []byte) uint32 {
	return crc32.Checksum(b[atAttributes:], crc32.MakeTable(crc32.Castagnoli))
}

// StoredChecksum returns the checksum in the header of a batch, without verifying it.
func StoredChecksum(b []byte) uint32 { return binary.BigEndian.Uint32(b[atChecksum:]) }

// Place gives a batch its offset and the epoch of its leader, neither of which its checksum covers.
func Place(b []byte, base int64, epoch int32) {
	binary.BigEndian.PutUint64(b[atBase:], uint64(base))
	binary.BigEndian.PutUint32(b[atEpoch:], uint32(epoch))
}

// SetMaxTimestamp corrects the latest time that a batch says its records have.
func SetMaxTimestamp(b []byte, millis int64) {
	binary.BigEndian.PutUint64(b[atMaxTime:], uint64(millis))
	binary.BigEndian.PutUint32(b[atChecksum:], checksum(b))
}

// SetAppendTime gives all records of a batch the same time, in milliseconds.
func SetAppendTime(b []byte, millis int64) {
	binary.BigEndian.PutUint16(b[atAttributes:], binary.BigEndian.Uint16(b[atAttributes:])|bitAppendTime)
	SetMaxTimestamp(b, millis)
}
