package pgsource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"golang.org/x/sync/semaphore"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/connector"
)

// These bound the messages that are read ahead.
const (
	aheadMessages = 16 << 10
	aheadBytes    = 16 << 20
)

// shortestChange is the length below which pglogrepl may reject a message, as for a row without columns.
const shortestChange = 16

const replyInterval = 500 * time.Millisecond

// message is a message of pgoutput, or a keepalive.
type message struct {
	pglogrepl.Message               // nil for a keepalive
	sent              pglogrepl.LSN // of a keepalive: all commits before it have been sent
	at                time.Time     // of a keepalive
	size              int64
}

// stream reads the changes of a slot in a goroutine, which also answers the source while they are applied.
type stream struct {
	messages  chan message // it is closed after an error
	err       error        // valid once messages is closed
	room      *semaphore.Weighted
	confirmed *atomic.Uint64 // the position before which the source may remove its WAL

	sender  *source
	stop    context.CancelFunc
	running sync.WaitGroup
	sending sync.Mutex
}

// openStream requests the transactions that commit at or after the confirmed position.
func (s *settings) openStream(ctx context.Context, slot string, confirmed *atomic.Uint64) (*stream, error) {
	sender, err := s.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	options := []string{"proto_version '1'", "publication_names " + sqlquote.String(joined(s.publications, sqlquote.Ident))}
	if sender.release() >= 15 {
		options = append(options, "messages 'true'")
	}
	err = pglogrepl.StartReplication(ctx, sender.conn, slot, pglogrepl.LSN(confirmed.Load()), pglogrepl.StartReplicationOptions{PluginArgs: options})
	if err != nil {
		sender.close(ctx)
		return nil, fmt.Errorf("start replication: %w", err)
	}
	r := &stream{messages: make(chan message, aheadMessages), room: semaphore.NewWeighted(aheadBytes), confirmed: confirmed, sender: sender}
	ctx, r.stop = context.WithCancel(ctx)
	r.running.Go(func() {
		defer close(r.messages)
		r.err = r.read(ctx)
	})
	r.running.Go(func() {
		for r.reply(true) == nil && clock.Sleep(ctx, replyInterval) {
		}
	})
	context.AfterFunc(ctx, func() { _ = sender.conn.Conn().Close() }) // ends a read
	return r, nil
}

func (r *stream) close() {
	r.stop()
	r.running.Wait()
}

func (r *stream) read(ctx context.Context) (err error) {
	defer connector.Recover(&err)
	for {
		// PgConn would close itself after an error, concurrently with a reply.
		received, err := r.sender.conn.Frontend().Receive()
		if err != nil {
			return fmt.Errorf("read changes: %w", err)
		}
		switch m := received.(type) {
		case *pgproto3.CopyData:
			err = r.receive(ctx, m.Data)
		case *pgproto3.ErrorResponse:
			err = explainDecoding(pgconn.ErrorResponseToPgError(m))
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			err = errors.New("the source has ended the replication")
		}
		if err != nil {
			return err
		}
	}
}

// explainDecoding recognizes the errors that a change causes, because a retry would meet the same change.
func explainDecoding(err *pgconn.PgError) error {
	remedy := ""
	switch {
	case err.Code == undefinedObject:
		remedy = "create the publication if necessary"
	case err.Code == notSupported:
		remedy = "give each table the same column list in all publications"
	case isBadData(err):
		remedy = "correct the row or the row filter in the source"
	}
	if remedy != "" {
		return connector.Stopf("the source cannot send its changes: %s", err.Message).WithHint("%s, and %s", remedy, copyHint)
	}
	return fmt.Errorf("read changes: %w", err)
}

func (r *stream) receive(ctx context.Context, data []byte) error {
	m := message{size: min(int64(len(data)), aheadBytes)}
	switch data[0] {
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		keepalive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err == nil && keepalive.ReplyRequested {
			err = r.reply(false)
		}
		m.sent, m.at = keepalive.ServerWALEnd, keepalive.ServerTime
		if err != nil {
			return err
		}
	case pglogrepl.XLogDataByteID:
		record, err := pglogrepl.ParseXLogData(data[1:])
		if err == nil && len(record.WALData) < shortestChange {
			record.WALData = append(slices.Clip(record.WALData), make([]byte, shortestChange)...)
		}
		if err == nil {
			m.Message, err = pglogrepl.Parse(record.WALData) // it copies the values
		}
		if err != nil {
			return fmt.Errorf("decode a change: %w", err)
		}
		if said, ok := m.Message.(*pglogrepl.LogicalDecodingMessage); ok { // except these
			said.Content = bytes.Clone(said.Content)
		}
	}
	if err := r.room.Acquire(ctx, m.size); err != nil {
		return err
	}
	select {
	case r.messages <- m:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// reply reports the confirmed position. If asks is set, the source answers with a keepalive.
func (r *stream) reply(asks bool) error {
	r.sending.Lock()
	defer r.sending.Unlock()
	update := pglogrepl.StandbyStatusUpdate{WALWritePosition: pglogrepl.LSN(r.confirmed.Load()), ReplyRequested: asks}
	return pglogrepl.SendStandbyStatusUpdate(context.Background(), r.sender.conn, update)
}

// next waits for a message.
func (r *stream) next() (message, error) {
	m, ok := <-r.messages
	if !ok {
		return m, r.err
	}
	r.room.Release(m.size)
	return m, nil
}
