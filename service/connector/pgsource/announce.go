package pgsource

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/service/connector"
)

//go:embed trigger.sql
var triggerSQL string

// TriggerScript returns the statements that install the event trigger in a source.
func TriggerScript() string {
	const release = 15
	_, query, _ := strings.Cut(catalogQuery(release, "{publication}", "true", "{subjects}", "SELECT unnest(changed)",
		"{empty}", "CASE WHEN age(i.xmin) <= 0 THEN pg_relation_size(c.oid) = 0 END", "{formula}", "pg_get_expr(d.adbin, d.adrelid)"), "\nWITH")
	return strings.Replace(triggerSQL, "{catalog}", "WITH"+query, 1)
}

// messagePrefix and the key of the trigger form the prefix of its messages. The number is that of their format.
const messagePrefix = "kalam 1 "

// triggerPrefix returns survey.prefix. It calls only a function of the superuser who owns the trigger.
func (s *source) triggerPrefix(ctx context.Context) (string, error) {
	rows, err := s.query(ctx, `SELECT FROM pg_event_trigger e JOIN pg_proc f ON f.oid = e.evtfoid JOIN pg_namespace n ON n.oid = f.pronamespace
		WHERE e.evtname IN ('kalam_subscription_change', 'kalam_subscription_drop') AND e.evtenabled <> 'D' AND n.nspname = 'kalam_subscription'
			AND (SELECT every(proowner = e.evtowner) FROM pg_proc WHERE pronamespace = n.oid AND proname = 'key') AND n.nspowner = e.evtowner`)
	if len(rows) < 2 {
		return "", err
	}
	rows, err = s.query(ctx, "SELECT kalam_subscription.key()")
	if isRefusal(err) || err == nil && rows[0][0] == "" {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return messagePrefix + rows[0][0], nil
}

// announcement is a message of the event trigger.
type announcement struct {
	Creates bool     // the statement has created the changed tables
	Changed []uint32 // the catalog has their trees
	Catalog *sourceCatalog
	Dropped []struct {
		Relation uint32
		Column   int // 0: the whole relation
	}
}

// announce follows a message of the event trigger, and ignores all others. A definition is applied only before the
// next change of its table or at the commit, so that a whole migration is one change of it. A missing message loses
// nothing, because each step is judged like the difference between two surveys.
func (a *applier) announce(ctx context.Context, m *pglogrepl.LogicalDecodingMessage) (err error) {
	if !m.Transactional || !strings.HasPrefix(m.Prefix, messagePrefix) {
		return nil
	}
	l := a.surveyor.latest.Load()
	if l.prefix != m.Prefix {
		if l, err = a.surveyor.lookAfter(ctx, a.begun); err != nil || l.prefix != m.Prefix {
			return err
		}
	}
	var said announcement
	if err := json.Unmarshal(m.Content, &said); err != nil {
		return connector.Stopf("cannot read a message of the event trigger: %v", err).WithHint("install it again, and " + copyHint)
	}
	a.generation++
	if err := a.followDrops(ctx, &said); err != nil || said.Catalog == nil {
		return err
	}
	for _, t := range a.tablesOf(said.Catalog, a.surveyor.release()).sorted() {
		if err := a.absorb(ctx, a.followDefinition(ctx, t, said.Creates && slices.Contains(said.Changed, t.OID))); err != nil {
			return err
		}
	}
	return nil
}

// current returns the last description of a table in the stream, or nil. If its Local is 0, it has yet to be provided.
func (a *applier) current(oid uint32) *table {
	if t := a.announced[oid]; t != nil {
		return t
	}
	return a.tables[oid]
}

// noteAnnounced records that the current transaction has changed a table, and ends its copy if that has another shape.
func (a *applier) noteAnnounced(oid uint32, shape string) error {
	r := a.newer[oid]
	r.xid = a.begun.Xid
	a.newer[oid] = r
	if c := a.copies.byOID[oid]; c != nil && c.Shape != shape {
		return a.copies.discard(c)
	}
	return nil
}

func (a *applier) followDefinition(ctx context.Context, next *table, created bool) error {
	if err := a.noteAnnounced(next.OID, next.shape()); err != nil {
		return err
	}
	// A statement does not lock all that it describes, and may have an old snapshot.
	next.seen.Xid = a.begun.Xid
	if own := a.tables[next.OID]; own != nil && !next.seen.follows(&own.Seen) {
		a.unannounced = true
		return nil
	}
	for _, leaf := range next.leaves {
		if t := a.announced[leaf.OID]; t != nil && t.Local == 0 && leaf.OID != next.OID { // it was created in order to be attached
			delete(a.announced, leaf.OID)
		}
	}
	switch old := a.current(next.OID); {
	case old == nil && created && !a.newer[next.OID].unannounced && a.senders[next.OID] == nil: // another trigger may have added rows
		a.announced[next.OID] = next
	case old == nil, old.Local != 0 && !old.isFollowed():
	case old.Local == 0:
		a.announced[next.OID] = next
		if old.whyCopyRows(next) != "" {
			delete(a.announced, next.OID)
		}
	default:
		unexplained := old.with(old.state) // the statement may have rewritten what its transaction has truncated
		unexplained.Truncated = ""
		if why := unexplained.whyCopy(next); why != "" {
			return needsCopy(old, why)
		}
		if err := a.losePartitions(ctx, old, old.lostPartitions(next)); err != nil {
			return err
		}
		if a.tables[next.OID].isFollowed() {
			a.announced[next.OID] = next.with(a.tables[next.OID].state)
		}
	}
	return nil
}

// losePartitions removes the rows of partitions that leave a table at this point of the stream.
func (a *applier) losePartitions(ctx context.Context, t *table, oids []uint32) error {
	if len(oids) == 0 {
		return nil
	}
	if err := a.applyAnnounced(ctx, t.OID); err != nil || !a.tables[t.OID].isFollowed() {
		return err
	}
	return a.emptyPartitions(ctx, a.tables[t.OID], oids, nil)
}

func (a *applier) followDrops(ctx context.Context, said *announcement) error {
	gone := map[uint32]bool{}
	for _, d := range said.Dropped {
		gone[d.Relation] = gone[d.Relation] || d.Column == 0
	}
	for _, d := range said.Dropped {
		t := a.current(d.Relation)
		for _, other := range slices.Concat(a.tables.sorted(), a.announced.sorted()) {
			if other = a.current(other.OID); other.OID != d.Relation && other.Files[d.Relation] != 0 && d.Column == 0 {
				t = other
			}
		}
		if t == nil || gone[t.OID] && d.Relation != t.OID {
			continue
		}
		if err := a.noteAnnounced(t.OID, ""); err != nil {
			return err
		}
		if err := a.absorb(ctx, a.followDrop(ctx, t, d.Relation, d.Column)); err != nil {
			return err
		}
	}
	return nil
}

// followDrop follows the loss of a column, of a partition or of the whole table.
func (a *applier) followDrop(ctx context.Context, t *table, relation uint32, number int) error {
	next := t.with(t.state)
	switch {
	case relation == t.OID && number == 0:
		return a.abandon(ctx, t)
	case t.Local != 0 && !t.isFollowed():
		return nil
	case number == 0:
		if t.Local != 0 {
			if err := a.losePartitions(ctx, t, []uint32{relation}); err != nil || !a.tables[t.OID].isFollowed() {
				return err
			}
		}
		next.partitions = t.without(relation)
	case slices.Contains(t.Key, number): // the definition that follows has no such key
		return nil
	default:
		next.Columns = slices.DeleteFunc(slices.Clone(t.Columns), func(c column) bool { return c.Number == number })
	}
	if a.announced[t.OID] == nil {
		next.seen = moment{t.Seen.Snapshot, a.begun.Xid}
	}
	a.announced[t.OID] = next
	return nil
}

// abandon marks a dropped table, unless another one has taken its name. The next survey releases it.
func (a *applier) abandon(ctx context.Context, t *table) error {
	delete(a.announced, t.OID)
	a.poke()
	succeeds := func(other *table) bool { return other.OID != t.OID && a.current(other.OID).sourceName() == t.Origin }
	if t.Local == 0 || slices.ContainsFunc(slices.Concat(a.tables.sorted(), a.announced.sorted()), succeeds) {
		return nil
	}
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	return a.setAbandoned(ctx, a.x, t.Local, true)
}

// applyAnnounced gives a table the definition that was last announced, if there is one.
func (a *applier) applyAnnounced(ctx context.Context, oid uint32) error {
	next := a.announced[oid]
	delete(a.announced, oid)
	switch {
	case next == nil:
		return nil
	case next.Local == 0:
		return a.provideCreated(ctx, next)
	case next.equals(a.tables[oid]):
		return nil
	}
	return a.absorb(ctx, a.replace(ctx, a.tables[oid], next))
}

// provideCreated follows a table from its creation, without a copy. One whose name is in use is left to a survey.
func (a *applier) provideCreated(ctx context.Context, t *table) error {
	a.poke()
	if a.tables.predecessor(t, a.left) != nil || a.catalog().TableNamed(a.namespace(t.Schema), t.Name) != nil {
		return nil
	}
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	d := a.definer(a.x)
	if err := d.atomically(ctx, func() error { return d.provide(ctx, t) }); connector.IsFinal(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("provide table %s: %w", t, err)
	}
	t.Copied = a.Epoch
	return a.put(a.x, t)
}
