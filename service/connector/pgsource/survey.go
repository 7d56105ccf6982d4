package pgsource

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/connector"
)

//go:embed fingerprint.sql
var fingerprintSQL string

// surveyLifetime bounds the reuse of a survey, because the fingerprint omits roles.
const surveyLifetime = 30 * time.Second

// survey is what the publications have had in one snapshot of the catalog. It is immutable.
type survey struct {
	tables  tables
	prefix  string // of the messages of the event trigger; empty: there is none
	partial bool   // a lock has hidden the expression of a generated column
}

// look is the catalog at one moment. Later looks share their survey while the catalog is the same.
type look struct {
	*survey
	serial        uint64
	after, before pglogrepl.LSN // enclose that moment
	snapshot      snapshot
	cost          time.Duration // without that of a new survey
}

// surveyor looks at the catalog of the source. It is safe for concurrent use.
type surveyor struct {
	*source
	clock  clock.Clock
	known  atomic.Pointer[tables] // the tables that are followed; may be nil
	begun  atomic.Uint64          // the serial of the last look that has begun
	latest atomic.Pointer[look]

	mu          sync.Mutex
	fingerprint string // of the latest look
	surveyed    time.Time
	formulas    map[string]string // see readFormulas
}

// look surveys the source if its catalog has changed.
func (s *surveyor) look(ctx context.Context) (l *look, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, began := &look{serial: s.begun.Add(1)}, s.clock.Now()
	if l.after, err = s.end(ctx); err != nil {
		return nil, err
	}
	asked := s.clock.Now()
	rows, err := s.query(ctx, "%s", strings.ReplaceAll(fingerprintSQL, "{schemas}", publishedSchemas(s.release())))
	if err != nil {
		return nil, err
	}
	// The first query has measured the round trip, which is no work for the source.
	l.snapshot, l.cost = parseSnapshot(rows[0][0]), clock.Between(asked, s.clock.Now())-clock.Between(began, asked)
	if last := s.latest.Load(); last != nil && !last.partial && s.fingerprint == rows[0][1] && !clock.Elapsed(s.surveyed, began, surveyLifetime) {
		l.survey = last.survey
	} else if l.survey, err = s.survey(ctx); err != nil {
		return nil, err
	} else {
		s.fingerprint, s.surveyed = rows[0][1], began
	}
	if l.before, err = s.end(ctx); err != nil {
		return nil, err
	}
	s.latest.Store(l)
	return l, nil
}

// lookAfter returns a look that shows a transaction that the source has sent. A commit is sent before it becomes
// visible, which a synchronous standby can delay at will. The look may therefore lack it after some time.
func (s *surveyor) lookAfter(ctx context.Context, sent *pglogrepl.BeginMessage) (l *look, err error) {
	const patience, pause = 2 * time.Second, 20 * time.Millisecond
	l = s.latest.Load()
	shows := func() bool { return l.after > sent.FinalLSN && l.snapshot.shows(sent.Xid) }
	for began, n := s.clock.Now(), 0; err == nil && !shows() && !clock.Elapsed(began, s.clock.Now(), patience); n++ {
		clock.Sleep(ctx, time.Duration(n)*pause)
		l, err = s.look(ctx)
	}
	return l, err
}

// survey describes the tables that the publications have now.
func (s *surveyor) survey(ctx context.Context) (*survey, error) {
	rows, err := s.query(ctx, "%s", catalogQuery(s.release(), "{publication}", "p.pubname IN ("+joined(s.publications, sqlquote.String)+")",
		"{subjects}", "TABLE published", "{empty}", "false", "{formula}", "NULL"))
	if err != nil {
		return nil, err
	}
	c, found := new(sourceCatalog), new(survey)
	if err := json.Unmarshal([]byte(rows[0][0]), c); err != nil {
		return nil, fmt.Errorf("read the catalog of the source: %w", err)
	}
	for _, name := range s.publications {
		if !slices.ContainsFunc(c.Publications, func(p *publication) bool { return p.Name == name }) {
			return nil, connector.Stopf("publication %q does not exist in the source database", name).
				WithHint("run CREATE PUBLICATION %s FOR ALL TABLES there", sqlquote.IfNeeded(name))
		}
	}
	if found.partial, err = s.readFormulas(ctx, c); err != nil {
		return nil, err
	}
	found.tables = s.tablesOf(c, s.release())
	if found.prefix, err = s.triggerPrefix(ctx); err != nil || found.prefix != "" { // its messages say which partitions are empty
		return found, err
	}
	return found, s.findEmptyPartitions(ctx, found.tables)
}

// readFormulas adds the expressions of the generated columns, and reports whether any is missing. Printing one locks
// its table, and uses the present names of the columns. It is therefore remembered together with these.
func (s *surveyor) readFormulas(ctx context.Context, c *sourceCatalog) (missing bool, _ error) {
	earlier := s.formulas
	s.formulas = map[string]string{}
	for _, r := range c.Relations {
		for i, a := range r.Columns {
			if !a.Generated {
				continue
			}
			var names []string
			labels := map[string]string{} // the expression may name these too
			for _, input := range r.Columns {
				if slices.Contains(a.Inputs, input.Number) {
					c.collectInner(labels, &sourceType{Base: input.Type})
					names = append(names, fmt.Sprintf("(%d, %s)", input.Number, sqlquote.String(input.Name)))
				}
			}
			sql := fmt.Sprintf(`SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE oid = %d AND %d = (
				SELECT count(*) FROM pg_attribute WHERE attrelid = adrelid AND (attnum, attname) IN (%s))`,
				a.Formula, len(names), cmp.Or(strings.Join(names, ", "), "(0, '')"))
			key := fmt.Sprint(sql, labels)
			text := earlier[key]
			if text == "" {
				rows, err := s.try(ctx, sql)
				if err != nil && !isPassing(err) {
					return false, err
				} else if len(rows) > 0 {
					text = rows[0][0]
				}
			}
			r.Columns[i].Default, s.formulas[key], missing = text, text, missing || text == ""
		}
	}
	return missing, nil
}

// findEmptyPartitions sets relation.Empty for the partitions that followed tables have gained.
func (s *surveyor) findEmptyPartitions(ctx context.Context, all tables) error {
	known := s.known.Load()
	for oid, t := range all {
		if known == nil || (*known)[oid] == nil || !(*known)[oid].isFollowed() {
			continue
		}
		for _, leaf := range t.leaves {
			if (*known)[oid].Files[leaf.OID] != 0 || leaf.Born && leaf.Parent == t.OID {
				continue
			}
			rows, err := s.try(ctx, fmt.Sprintf("SELECT pg_relation_size(%d) = 0", leaf.OID))
			if err != nil && !isPassing(err) {
				return err
			}
			leaf.Empty = err == nil && rows[0][0] == "t"
		}
	}
	return nil
}
