package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// tracer is once in each row of the live measurements. Counting it in a stream counts the events.
const tracer = '~'

// followers are many live queries, read by another process that only counts their events.
type followers struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

// followMany opens n live queries. It returns when each has its initial rows.
func (b liveBench) followMany(ctx context.Context, server string, n int, sql string) (*followers, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	f := &followers{cmd: exec.CommandContext(ctx, self, followCommand, strconv.Itoa(n), server, sql)}
	f.cmd.Stderr = os.Stderr
	if f.in, err = f.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := f.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	f.out = bufio.NewReader(out)
	if err := f.cmd.Start(); err != nil {
		return nil, err
	}
	if _, err := f.out.ReadString('\n'); err != nil {
		f.stop()
		return nil, fmt.Errorf("open %d live queries: %w", n, err)
	}
	return f, nil
}

// expect waits until each live query has received so many events. It returns the most that one has
// received.
func (f *followers) expect(events int) (most int, err error) {
	if _, err := fmt.Fprintln(f.in, events); err != nil {
		return 0, err
	}
	line, err := f.out.ReadString('\n')
	if err != nil {
		return 0, fmt.Errorf("the reading process ended: %w", err)
	}
	return strconv.Atoi(strings.TrimSpace(line))
}

func (f *followers) stop() {
	_ = f.in.Close() // it ends with its standard input
	_ = f.cmd.Wait()
}

// followCounting is the process that reads the live queries. It prints a line when all are ready.
// For each number of events that it reads from in, it does what expect says.
func followCounting(n int, server, sql string, in io.Reader, out io.Writer) error {
	address := strings.TrimPrefix(server, "http://")
	request := "GET /v1/subscribe?sql=" + url.QueryEscape(sql) + " HTTP/1.1\r\nHost: " + address + "\r\n\r\n"
	seen := make([]atomic.Int64, n)
	ready, ended := make(chan struct{}, n), make(chan error, n)
	const atOnce = 64
	opening := make(chan struct{}, atOnce)
	for i := range n {
		select {
		case opening <- struct{}{}:
		case err := <-ended:
			return err
		}
		go func() {
			err := count(address, request, &seen[i], func() { <-opening; ready <- struct{}{} }, 64<<10/(1+n/2000))
			ended <- err
		}()
	}
	for range n {
		select {
		case <-ready:
		case err := <-ended:
			return err
		}
	}
	fmt.Fprintln(out, "ready")
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		events, err := strconv.ParseInt(lines.Text(), 10, 64)
		if err != nil {
			return err
		}
		most := int64(0)
		for i := range seen {
			for seen[i].Load() < events {
				select {
				case err := <-ended:
					return err
				case <-time.After(time.Millisecond):
				}
			}
			most = max(most, seen[i].Load())
		}
		fmt.Fprintln(out, most)
	}
	return lines.Err()
}

// count reads one stream and keeps the number of its events in seen. It calls opened after the
// initial rows.
func count(address, request string, seen *atomic.Int64, opened func(), buffer int) error {
	conn, err := new(net.Dialer).DialContext(context.Background(), "tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, request); err != nil {
		return err
	}
	head := bufio.NewReaderSize(conn, 1<<10)
	for line := ""; !strings.HasPrefix(line, "event: ready"); {
		if line, err = head.ReadString('\n'); err != nil {
			return fmt.Errorf("a stream ended before it was ready: %w", err)
		}
		if strings.HasPrefix(line, "HTTP/1.1 ") && !strings.HasPrefix(line, "HTTP/1.1 200") {
			return fmt.Errorf("a stream was refused, perhaps because of ulimit -n: %s", strings.TrimSpace(line))
		}
	}
	rest, _ := head.Peek(head.Buffered())
	seen.Add(int64(bytes.Count(rest, []byte{tracer})))
	opened()
	b := make([]byte, buffer)
	for {
		k, err := conn.Read(b)
		seen.Add(int64(bytes.Count(b[:k], []byte{tracer})))
		if err != nil {
			return fmt.Errorf("a stream ended: %w", err)
		}
	}
}
