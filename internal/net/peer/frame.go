package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"
)

// A connection that carries Raft starts with a handshake and goes on with frames. Integers are
// little-endian.
//
//	handshake: | "kalam-raft/2\n" | cluster | from | to | feature versions, as "1-2" |   each: length u8, bytes
//	answer:    | 0 accepted, else the length u8 of a reason, bytes |
//	frame:     | kind u8: 1 messages, 2 snapshot chunk | length u32 | crc32c of kind and payload u32 | payload |
//
// The node that accepts compares the versions of both.
const preface = "kalam-raft/2\n"

// unversionedPreface begins the handshake of releases without feature versions, which lacks the
// last field. They are refused, and they close a connection that begins with preface.
const unversionedPreface = "kalam-raft/1\n"

const (
	kindMessages = 1
	kindChunk    = 2

	frameHead = 9         // kind, length and checksum
	maxFrame  = 512 << 20 // dragonboat sends at most 64 MiB and one entry
	piece     = 1 << 20   // this many bytes must be sent or received within stall

	firstHandshake   = 500 * time.Millisecond
	handshakeTimeout = 5 * time.Second
	stall            = 5 * time.Second
)

var (
	errFrame   = errors.New("peer: malformed frame")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func frameSum(kind byte, payload []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte{kind}, castagnoli), castagnoli, payload)
}

// writeFrame sends a frame. The payload starts at frameHead of buf.
func writeFrame(c net.Conn, kind byte, buf []byte) error {
	payload := buf[frameHead:]
	if len(payload) > maxFrame {
		return fmt.Errorf("%w: %d bytes are too many", errFrame, len(payload))
	}
	buf[0] = kind
	binary.LittleEndian.PutUint32(buf[1:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(buf[5:], frameSum(kind, payload))
	for len(buf) > 0 {
		n := min(len(buf), piece)
		if err := c.SetWriteDeadline(time.Now().Add(stall)); err != nil {
			return err
		}
		if _, err := c.Write(buf[:n]); err != nil {
			return err
		}
		buf = buf[n:]
	}
	return nil
}

// readFrame waits for a frame. The payload is in buf if that is large enough.
func readFrame(c net.Conn, r io.Reader, buf []byte) (kind byte, payload []byte, err error) {
	var head [frameHead]byte
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return 0, nil, err
	}
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	size := int(binary.LittleEndian.Uint32(head[1:]))
	if size > maxFrame {
		return 0, nil, fmt.Errorf("%w: it claims %d bytes", errFrame, size)
	}
	if payload, err = readPayload(c, r, buf, size); err != nil {
		return 0, nil, err
	}
	if frameSum(head[0], payload) != binary.LittleEndian.Uint32(head[5:]) {
		return 0, nil, fmt.Errorf("%w: wrong checksum", errFrame)
	}
	return head[0], payload, nil
}

// readPayload reads size bytes. It allocates memory only as they arrive, because a wrong size may
// be huge.
func readPayload(c net.Conn, r io.Reader, buf []byte, size int) ([]byte, error) {
	payload := buf[:0]
	for len(payload) < size {
		at, n := len(payload), min(size-len(payload), piece)
		if cap(payload)-at < n {
			payload = append(payload, make([]byte, n)...)
		}
		payload = payload[:at+n]
		if err := c.SetReadDeadline(time.Now().Add(stall)); err != nil {
			return nil, err
		}
		if _, err := io.ReadFull(r, payload[at:]); err != nil {
			return nil, err
		}
	}
	return payload, nil
}

// handshake is what a node sends when it connects.
type handshake struct {
	cluster  string // empty: not known yet
	from     string
	to       string
	versions string // a feature.Range; empty from a release without them
}

func (h handshake) send(c net.Conn) error {
	b := []byte(preface)
	for _, s := range []string{h.cluster, h.from, h.to, h.versions} {
		if len(s) > 255 {
			return fmt.Errorf("peer: the name %q is too long", s)
		}
		b = append(append(b, byte(len(s))), s...)
	}
	_, err := c.Write(b)
	return err
}

// receiveHandshake reads the preface and what follows it.
func receiveHandshake(r io.Reader) (h handshake, err error) {
	lead := make([]byte, len(preface))
	if _, err := io.ReadFull(r, lead); err != nil {
		return h, err
	}
	fields := []*string{&h.cluster, &h.from, &h.to}
	if string(lead) == preface {
		fields = append(fields, &h.versions)
	} else if string(lead) != unversionedPreface {
		return h, fmt.Errorf("peer: unknown protocol %q", lead)
	}
	for _, field := range fields {
		if *field, err = readShort(r); err != nil {
			return h, err
		}
	}
	return h, nil
}

// readShort reads a string of up to 255 bytes after its length.
func readShort(r io.Reader) (string, error) {
	var n [1]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return "", err
	}
	b := make([]byte, n[0])
	_, err := io.ReadFull(r, b)
	return string(b), err
}
