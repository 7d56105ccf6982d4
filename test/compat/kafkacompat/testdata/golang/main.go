// Command clients performs a task with one of the Kafka clients for Go. Package kafkacompat
// documents the tasks and their output.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// task holds the requested operation and its arguments.
type task struct {
	servers []string
	topic   string
	set     map[string]string // name=value
}

// client performs tasks. It omits a task only if its library cannot support it.
type client interface {
	produce(ctx context.Context, t task) error
	consume(ctx context.Context, t task) error
	group(ctx context.Context, t task) error
	lookup(ctx context.Context, t task) error
	admin(ctx context.Context, t task) error
	transact(ctx context.Context, t task) error
}

// errLacks is returned for a feature that a library does not support.
var errLacks = errors.New("the client has no such feature")

// lacks is the exit status for errLacks.
const lacks = 3

func main() {
	if len(os.Args) < 5 {
		fmt.Fprintln(os.Stderr, "usage: clients CLIENT TASK SERVERS TOPIC [NAME=VALUE ...]")
		os.Exit(2)
	}
	t := task{servers: strings.Split(os.Args[3], ","), topic: os.Args[4], set: map[string]string{}}
	for _, arg := range os.Args[5:] {
		name, value, _ := strings.Cut(arg, "=")
		t.set[name] = value
	}
	err := do(os.Args[1], os.Args[2], t)
	if errors.Is(err, errLacks) {
		os.Exit(lacks)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func do(name, what string, t task) error {
	c, ok := map[string]client{"franz-go": franz{}, "sarama": saramaClient{}, "kafka-go": segment{}}[name]
	if !ok {
		return fmt.Errorf("no client %q", name)
	}
	f, ok := map[string]func(context.Context, task) error{
		"produce": c.produce, "consume": c.consume, "group": c.group, "lookup": c.lookup, "admin": c.admin, "transact": c.transact,
	}[what]
	if !ok {
		return fmt.Errorf("no task %q", what)
	}
	return f(context.Background(), t)
}

// records is the number of records that the produce task writes.
const records = 100

// pair returns the key and the value of record i.
func pair(i int) (key, value []byte) {
	return fmt.Appendf(nil, "key-%d", i), fmt.Appendf(nil, "value-%d-%s", i, strings.Repeat("x", 100))
}

// number returns a setting as an integer.
func (t task) number(name string) int {
	n, err := strconv.Atoi(t.set[name])
	if err != nil {
		panic(name + ": " + err.Error())
	}
	return n
}

var printing sync.Mutex

// say prints a record. Null is printed as a hyphen.
func say(partition int32, offset int64, at time.Time, key, value []byte, header string) {
	text := func(b []byte) string {
		if b == nil {
			return "-"
		}
		return strconv.Quote(string(b))
	}
	printing.Lock()
	defer printing.Unlock()
	fmt.Println("record", partition, offset, at.UnixMilli(), text(key), text(value), header)
}

// whileOpen returns a context that is cancelled at the end of standard input.
func whileOpen(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin) // an error is treated as end of input
	}()
	return ctx
}

// must returns an error if a check in the admin task has failed.
func must(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
