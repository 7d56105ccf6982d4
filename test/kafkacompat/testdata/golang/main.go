// Command clients does a task with one of the Kafka clients for Go. The package kafkacompat says
// which tasks there are, and what they print.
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

// task is what a client is asked to do, and with what.
type task struct {
	servers []string
	topic   string
	set     map[string]string // name=value
}

// client does tasks. A task that it lacks is one that the library has no way to do.
type client interface {
	produce(ctx context.Context, t task) error
	consume(ctx context.Context, t task) error
	group(ctx context.Context, t task) error
	lookup(ctx context.Context, t task) error
	admin(ctx context.Context, t task) error
	transact(ctx context.Context, t task) error
}

// errLacks is returned for what a library cannot do.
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

// records is how many a task produces.
const records = 100

// pair returns the key and the value of record i.
func pair(i int) (key, value []byte) {
	return fmt.Appendf(nil, "key-%d", i), fmt.Appendf(nil, "value-%d-%s", i, strings.Repeat("x", 100))
}

// number returns a setting.
func (t task) number(name string) int {
	n, err := strconv.Atoi(t.set[name])
	if err != nil {
		panic(name + ": " + err.Error())
	}
	return n
}

var printing sync.Mutex

// say prints a record. Null is a hyphen.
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

// whileOpen returns a context that ends when standard input does.
func whileOpen(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin) // broken or ended: there is nothing more to wait for
	}()
	return ctx
}

// must reports what an administrator finds otherwise than it should be.
func must(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
