package pgsource

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/system/clock"
)

const plugin = "pgoutput"

var notInSlotName = regexp.MustCompile(`[^a-z0-9_]`)

// newSlotName returns a name that no other cluster uses, so that Kalam may end its senders and drop it.
func newSlotName(subscription string) string {
	return strings.ToLower(fmt.Sprintf("kalam_%.40s_%.10s", notInSlotName.ReplaceAllString(subscription, "_"), rand.Text()))
}

// slot is the state of a replication slot.
type slot struct {
	exists, lost bool
	elsewhere    bool // it belongs to another database
	confirmed    pglogrepl.LSN
}

// takeSlot ends the sender of an earlier run, which the source may not have found dead yet.
func (s *source) takeSlot(ctx context.Context, name string) (slot, error) {
	const attempts, pause = 200, 25 * time.Millisecond
	for i := range attempts {
		// A sender whose connection has just been closed needs no signal.
		rows, err := s.query(ctx, `SELECT active, wal_status = 'lost', confirmed_flush_lsn, database <> current_database(),
			CASE WHEN %t THEN pg_terminate_backend(active_pid) END FROM pg_replication_slots WHERE slot_name = %s`, i%20 == 19, sqlquote.String(name))
		if err != nil || len(rows) == 0 {
			return slot{}, err
		}
		if rows[0][0] != "t" {
			confirmed, err := pglogrepl.ParseLSN(rows[0][2])
			return slot{exists: true, lost: rows[0][1] == "t", elsewhere: rows[0][3] == "t", confirmed: confirmed}, err
		}
		clock.Sleep(ctx, pause)
	}
	return slot{}, fmt.Errorf("the replication slot %s is in use", name)
}

// dropSlot removes a slot if it exists.
func (s *source) dropSlot(ctx context.Context, name string) error {
	for {
		state, err := s.takeSlot(ctx, name)
		if err == nil && state.exists {
			_, err = s.query(ctx, "SELECT pg_drop_replication_slot(%s)", sqlquote.String(name))
		}
		if !hasState(err, objectInUse) {
			return err
		}
	}
}

// slotObstacle says what the creation of a slot waits for.
func (s *source) slotObstacle() string {
	if s.isStandby {
		return "waiting for the primary of the source to log its open transactions; if it is idle, run SELECT pg_log_standby_snapshot() there"
	}
	return "waiting for the open transactions of the source"
}

// createSlot waits for the open transactions of the source. It returns the position of the first commit that
// the slot sends. s must be a replication connection.
func (s *source) createSlot(ctx context.Context, name string, o pglogrepl.CreateReplicationSlotOptions) (pglogrepl.LSN, error) {
	created, err := pglogrepl.CreateReplicationSlot(ctx, s.conn, name, plugin, o)
	if err != nil {
		return 0, fmt.Errorf("create a replication slot: %w", err)
	}
	return pglogrepl.ParseLSN(created.ConsistentPoint)
}
