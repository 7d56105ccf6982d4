package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// liveSocket measures one-row writes and key reads that are pipelined on one WebSocket.
func (b liveBench) liveSocket(ctx context.Context) error {
	s, err := b.freshLive(ctx)
	if err != nil {
		return err
	}
	defer s.Kill()
	p, err := dialPipeline(ctx, s.URL)
	if err != nil {
		return err
	}
	defer func() { _ = p.conn.Close() }()
	rows := 0
	for _, m := range []struct {
		what, budget string
		inFlight     int
		request      func(id int) []byte
	}{
		{"one-row writes", "beyond PostgreSQL's 16850", 64, func(id int) []byte {
			rows = id + 1
			return fmt.Appendf(nil, `{"type":"rows","id":"%d","namespace":"bench","table":"live","body":[%s]}`, id, liveRow(id, "the quick brown fox jumps over the lazy dog"))
		}},
		{"key reads", "beyond PostgreSQL's 44000", 16, func(id int) []byte {
			return fmt.Appendf(nil, `{"type":"row","id":"%d","namespace":"bench","table":"live","key":"%d"}`, id, id*104729%rows)
		}},
	} {
		before, err := processorSeconds(s.PID())
		if err != nil {
			return err
		}
		rate, err := p.run(m.inFlight, b.each, m.request)
		if err != nil {
			return fmt.Errorf("%s: %w", m.what, err)
		}
		after, err := processorSeconds(s.PID())
		if err != nil {
			return err
		}
		b.report(m.what+"/s on one WebSocket", rate, "%.0f   (budget: %s)   %d in flight, server takes %.2f cores", rate, m.budget, m.inFlight, (after-before)/b.each.Seconds())
	}
	return nil
}

// pipeline is a WebSocket client that uses little processor time: it sends several requests in one
// write, and reads only the status of an answer.
type pipeline struct {
	conn net.Conn
	in   *bufio.Reader
}

func dialPipeline(ctx context.Context, server string) (*pipeline, error) {
	address := strings.TrimPrefix(server, "http://")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	p := &pipeline{conn: conn, in: bufio.NewReaderSize(conn, 64<<10)}
	_, err = io.WriteString(conn, "GET /v1/ws HTTP/1.1\r\nHost: "+address+"\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
	if err != nil {
		return nil, err
	}
	reply, err := http.ReadResponse(p.in, nil)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusSwitchingProtocols {
		return nil, fmt.Errorf("open a WebSocket: %s", reply.Status)
	}
	return p, nil
}

// run keeps a number of requests in flight for d. It returns how many per second have succeeded.
func (p *pipeline) run(inFlight int, d time.Duration, request func(id int) []byte) (float64, error) {
	began := time.Now()
	sent, answered, due := 0, 0, inFlight
	var out []byte
	for answered < sent || time.Since(began) < d {
		if time.Since(began) < d {
			out = out[:0]
			for range due {
				out = appendTextFrame(out, request(sent))
				sent++
			}
			if _, err := p.conn.Write(out); err != nil {
				return 0, err
			}
		}
		due = 0
		for due == 0 || p.in.Buffered() > 0 && answered < sent { // whatever has come already
			if err := p.answer(); err != nil {
				return 0, err
			}
			answered++
			due++
		}
	}
	return float64(answered) / time.Since(began).Seconds(), nil
}

// appendTextFrame appends a WebSocket message of a client. Its mask is zero, which changes nothing.
func appendTextFrame(dst, message []byte) []byte {
	const masked = 0x80
	dst = append(dst, 0x81)
	if len(message) < 126 {
		dst = append(dst, masked|byte(len(message)))
	} else {
		dst = binary.BigEndian.AppendUint16(append(dst, masked|126), uint16(len(message)))
	}
	return append(append(dst, 0, 0, 0, 0), message...)
}

// answer reads a message, which must report success.
func (p *pipeline) answer() error {
	var head [2]byte
	if _, err := io.ReadFull(p.in, head[:]); err != nil {
		return err
	}
	size := int(head[1])
	if size == 126 {
		var long [2]byte
		if _, err := io.ReadFull(p.in, long[:]); err != nil {
			return err
		}
		size = int(binary.BigEndian.Uint16(long[:]))
	}
	message, err := p.in.Peek(size)
	if err != nil {
		return err
	}
	if control := head[0]&0x08 != 0; control { // a ping
		_, _ = p.in.Discard(size)
		return p.answer()
	}
	if !bytes.Contains(message, []byte(`"status":200`)) {
		return fmt.Errorf("the answer is %s", message)
	}
	_, err = p.in.Discard(size)
	return err
}
