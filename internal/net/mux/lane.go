package mux

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/net/cork"
)

// errLost reports that a connection ended before an answer came.
var errLost = errors.New("mux: the connection was lost")

// lane is a WebSocket that carries requests. One goroutine reads it. Whoever sends a request writes it
// with those that others are about to send; what comes meanwhile has a goroutine of its own.
type lane struct {
	conn *websocket.Conn
	tcp  *laneConn // below conn

	mu      sync.Mutex
	calls   map[uint64]chan<- answer // that wait
	last    uint64                   // id
	waiting [][]byte                 // messages that are not written yet
	writing bool
	heard   bool        // since the last look
	looking *time.Timer // while somebody waits; nil: nobody does
	pinging bool
	used    bool // since the last sweep
	over    bool // it takes no more requests
}

func newLane(conn *websocket.Conn, tcp *laneConn) *lane {
	conn.SetReadLimit(-1) // the server has a limit for answers
	l := &lane{conn: conn, tcp: tcp, calls: make(map[uint64]chan<- answer), used: true}
	go l.read()
	return l
}

// ask sends a message that lacks its id, and returns the answer. sent says whether the server may have
// got it.
func (l *lane) ask(ctx context.Context, message []byte) (a answer, sent bool) {
	done := make(chan answer, 1)
	id, ok := l.enqueue(message, done)
	if !ok {
		return answer{err: errLost}, false
	}
	select {
	case a = <-done:
		return a, true
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.calls, id)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		l.retireLocked() // the connection may be dead: the next request tries another one
	}
	return answer{err: context.Cause(ctx)}, true
}

// enqueue has a message written, by the caller unless somebody else writes.
func (l *lane) enqueue(message []byte, done chan<- answer) (id uint64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over {
		return 0, false
	}
	l.last++
	id, l.used = l.last, true
	l.calls[id] = done
	if l.looking == nil {
		l.heard, l.looking = true, time.AfterFunc(lookTime, l.look)
	}
	l.waiting = append(l.waiting, withID(message, id))
	if l.writing {
		return id, true
	}
	l.writing = true
	if len(l.calls) > 1 { // others are about to ask too
		l.mu.Unlock()
		runtime.Gosched()
		l.mu.Lock()
	}
	l.writeLocked()
	if l.writing = len(l.waiting) > 0; l.writing {
		go l.writeRest()
	}
	return id, true
}

// writeRest writes until nothing waits.
func (l *lane) writeRest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.waiting) > 0 {
		l.writeLocked()
	}
	l.writing = false
}

// writeLocked writes the messages that wait. It gives up mu meanwhile.
func (l *lane) writeLocked() {
	now := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	err := l.write(now)
	l.mu.Lock()
	if err != nil {
		l.endLocked()
	}
}

// write sends messages in one system call, unless they are long.
func (l *lane) write(messages [][]byte) error {
	for i, m := range messages {
		l.tcp.Expect(i < len(messages)-1)
		if err := l.conn.Write(context.Background(), websocket.MessageText, m); err != nil {
			return err
		}
	}
	return nil
}

// read hands on the answers until the connection ends.
func (l *lane) read() {
	defer func() { _ = l.conn.CloseNow() }()
	for {
		_, text, err := l.conn.Read(context.Background())
		if err != nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.endLocked()
			return
		}
		id, a, ok := parseAnswer(text)
		l.mu.Lock()
		l.heard = true
		if ok {
			if done := l.calls[id]; done != nil {
				done <- a
				delete(l.calls, id)
			}
		} else {
			l.over = true // the server goes, or the token expires; what it has got is still answered
		}
		if l.over {
			l.retireLocked()
		}
		l.mu.Unlock()
	}
}

// lookTime is after how long without a message somebody who waits has the connection tried.
const lookTime = 200 * time.Millisecond

const pingTime = 10 * time.Second // for which a ping waits to be sent and answered

// look sends a ping if answers are due and nothing comes. If the server knows nothing of the connection
// any more, which it may have been unable to tell, it says so now, and read ends.
func (l *lane) look() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.calls) == 0 {
		l.looking = nil
		return
	}
	if !l.heard && !l.pinging {
		l.pinging = true
		go l.ping()
	}
	l.heard = false
	l.looking.Reset(lookTime)
}

func (l *lane) ping() {
	ctx, cancel := context.WithTimeout(context.Background(), pingTime)
	defer cancel()
	_ = l.conn.Ping(ctx) // a busy server may take longer: what counts is that it was sent
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pinging = false
}

// endLocked closes the connection. Who waits gets no answer.
func (l *lane) endLocked() {
	l.over = true
	for id, done := range l.calls {
		done <- answer{err: errLost}
		delete(l.calls, id)
	}
	_ = l.tcp.Close()
}

// isOver reports whether the lane takes no more requests.
func (l *lane) isOver() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.over
}

// retire has the connection closed once nobody waits for an answer.
func (l *lane) retire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retireLocked()
}

func (l *lane) retireLocked() {
	l.over = true
	if len(l.calls) == 0 {
		l.endLocked()
	}
}

// sweep closes the connection if nothing was asked since the last time, and reports whether it has.
func (l *lane) sweep() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.used && len(l.calls) == 0 {
		l.endLocked()
	}
	l.used = false
	return l.over
}

// laneConn is the network connection of a lane. A read fails if the server is silent for too long,
// because a live server sends heartbeats.
type laneConn struct {
	cork.Conn
	silence time.Duration
}

// Read implements io.Reader.
func (c *laneConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(now().Add(c.silence))
	return c.Conn.Read(p)
}
