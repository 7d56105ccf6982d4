package script

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// Broker is a single broker without authentication.
type Broker struct {
	Name    string // "kalam" or "apache", for the steps that run on one of them only
	Address string
	Restart func() error // the broker must come back at the same address
}

const (
	stepTimeout = time.Minute
	retryDelay  = 20 * time.Millisecond
)

// run is one execution of a script.
type run struct {
	broker     Broker
	unique     string // the prefix of generated names
	background errgroup.Group

	mu        sync.Mutex
	variables map[string]string
}

// Run executes a script. It stops at the first step that fails, and the error names its line.
func Run(ctx context.Context, b Broker, text string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &run{broker: b, unique: "s" + strings.ToLower(rand.Text()[:8]), variables: map[string]string{}}
	for _, l := range splitLines(text) {
		if err := r.line(ctx, l); err != nil {
			cancel()
			return errors.Join(err, r.background.Wait())
		}
	}
	return r.background.Wait()
}

func (r *run) line(ctx context.Context, l line) error {
	switch first, rest, _ := strings.Cut(l.text, " "); first {
	case r.broker.Name + ":":
		return r.line(ctx, line{number: l.number, text: rest})
	case "kalam:", "apache:":
		return nil
	case "background":
		r.background.Go(func() error { return r.line(ctx, line{number: l.number, text: rest}) })
		return nil
	}
	if err := r.step(ctx, l.text); err != nil {
		return fmt.Errorf("line %d: %s\n%w", l.number, l.text, err)
	}
	return nil
}

func (r *run) step(ctx context.Context, text string) error {
	terms, err := parse(text, r.expand)
	if err != nil || len(terms) == 0 {
		return err
	}
	switch terms[0].word {
	case "wait":
		return r.background.Wait()
	case "restart":
		return r.broker.Restart()
	case "topic":
		return r.createTopic(ctx, terms[1:])
	case "until":
		return r.request(ctx, terms[1:], true)
	}
	return r.request(ctx, terms, false)
}

func (r *run) expand(word string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return os.Expand(word, func(name string) string {
		if value, ok := r.variables[name]; ok {
			return value
		}
		return r.unique + "_" + name
	})
}

// createTopic creates a topic and waits for its partitions, which Apache Kafka opens later.
func (r *run) createTopic(ctx context.Context, terms []term) error {
	if len(terms) < 2 {
		return errors.New("a topic needs a name and a number of partitions")
	}
	name := terms[0].word
	partitions, err := strconv.Atoi(terms[1].word)
	if err != nil {
		return err
	}
	var configs, all strings.Builder
	for _, t := range terms[2:] {
		fmt.Fprintf(&configs, "{Name=%q Value=%q}", t.name, t.word)
	}
	for p := range partitions {
		fmt.Fprintf(&all, "{Partition=%d Timestamp=-1}", p)
	}
	const create = "CreateTopics v7 Topic=%q NumPartitions=%d ReplicationFactor=1 Configs=[%s]"
	if err := r.step(ctx, fmt.Sprintf(create, name, partitions, &configs)); err != nil {
		return err
	}
	return r.step(ctx, fmt.Sprintf("until ListOffsets v7 Topic=%q Partitions=[%s]", name, &all))
}

// request sends a request and checks the response. With until, every mismatch is retried.
func (r *run) request(ctx context.Context, terms []term, until bool) error {
	var expected []term
	if i := slices.IndexFunc(terms, func(t term) bool { return t.word == "->" }); i >= 0 {
		terms, expected = terms[:i], terms[i+1:]
	}
	q, err := newRequest(terms)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var mismatch error
	for {
		got, err := r.exchange(ctx, q)
		if err != nil {
			return errors.Join(mismatch, err)
		}
		var stored map[string]string
		if stored, mismatch = got.check(expected); mismatch == nil || !until && !got.transient() {
			r.mu.Lock()
			defer r.mu.Unlock()
			maps.Copy(r.variables, stored)
			return mismatch
		}
		select {
		case <-ctx.Done():
			return mismatch
		case <-time.After(retryDelay):
		}
	}
}

// exchange sends a request on a new connection, so that steps are independent of each other.
func (r *run) exchange(ctx context.Context, q kmsg.Request) (*response, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.broker.Address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("script"))
	if _, err := conn.Write(formatter.AppendRequest(nil, q, 1)); err != nil {
		return nil, err
	}
	body := q.ResponseKind()
	if err := readResponse(conn, body); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	return newResponse(q, body)
}

func readResponse(conn io.Reader, body kmsg.Response) error {
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return err
	}
	header := 4 // the correlation id
	if body.IsFlexible() && body.Key() != kmsg.ApiVersions.Int16() {
		header++ // no tagged fields
	}
	return body.ReadFrom(frame[min(header, len(frame)):])
}
