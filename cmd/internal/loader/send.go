package loader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// senders is how many parts are on their way at once.
const senders = 4

// sum is what became of the rows.
type sum struct {
	written, rejected int64
	known             int64 // written by an earlier run
}

func (s *sum) add(other sum) {
	s.written, s.rejected, s.known = s.written+other.written, s.rejected+other.rejected, s.known+other.known
}

// send writes all parts, several at once unless their order matters. After a failure it waits for
// the parts that are on their way, so that the sum is exact, and returns the failure of the first.
func (j *job) send(ctx context.Context, progress *progress) (total sum, failure error) {
	rows, err := j.source.open()
	if err != nil {
		return total, err
	}
	defer rows.close()
	var group errgroup.Group
	if group.SetLimit(1); j.mode == rowjson.Insert && j.rejects == nil && j.table.kind != "events" { // otherwise the order of rows matters
		group.SetLimit(senders)
	}
	var mu sync.Mutex // guards total, failure and failedAt
	failedAt := len(j.hashes)
	failed := func(place int) bool {
		mu.Lock()
		defer mu.Unlock()
		return failedAt < place || ctx.Err() != nil
	}
	c := &cutter{job: j, rows: rows, emit: func(p *part) bool {
		group.Go(func() error {
			if failed(p.places[0]) {
				return nil
			}
			s, err := j.sendPart(ctx, p)
			progress.add(s.written+s.known, p.read)
			mu.Lock()
			defer mu.Unlock()
			if total.add(s); err != nil && p.places[0] < failedAt {
				failure, failedAt = err, p.places[0]
			}
			return nil
		})
		return !failed(len(j.hashes))
	}}
	err = c.cut()
	_ = group.Wait()
	total.add(c.skipped)
	if ctx.Err() != nil {
		return total, errors.New("interrupted; more rows may have been written, and running the command again loads the rest")
	}
	if failure != nil {
		return total, failure
	}
	return total, err
}

// query returns the parameters of the requests that say how to read their rows.
func (j *job) query() url.Values {
	query := url.Values{"mode": {string(j.mode)}}
	for option, values := range j.Query {
		if !slices.Contains([]string{"separator", "quote", "spaces", "header", "null", "rows"}, option) && (j.shaped() || option != "decimal" && option != "dates") {
			query[option] = values
		}
	}
	return query
}

func (j *job) sendPart(ctx context.Context, p *part) (sum, error) {
	reply, key, err := j.deliver(ctx, p)
	if refused, ok := errors.AsType[*refusal](err); ok {
		if p.kind == retriedRow && refused.aboutRow() {
			return sum{rejected: 1}, nil
		}
		p.locate(refused)
	}
	if err != nil {
		return sum{}, err
	}
	e := entry{Key: key}
	for i, place := range p.places {
		if _, rejected := slices.BinarySearch(reply.RejectedRows, int64(i+1)); rejected || p.kind == refusedRows {
			e.Rejected, e.Rejects = append(e.Rejected, j.hashes[place]), j.rejects.identity
		} else {
			e.add(place, j.hashes[place])
			e.Offsets = reply.Offsets
		}
	}
	j.journal.record(e)
	switch {
	case p.kind == refusedRows:
		return sum{rejected: reply.RowCount}, nil
	case reply.replayed:
		return sum{known: reply.RowCount, rejected: reply.Rejected}, nil
	}
	return sum{written: reply.RowCount, rejected: reply.Rejected}, nil
}

// deliver writes a part under a key that every run gives it. If the server remembers the key but the
// rows have been deleted since, it writes the part again under the key of the next generation.
func (j *job) deliver(ctx context.Context, p *part) (reply *written, key string, err error) {
	target, query := j.table, maps.Clone(j.parameters)
	if p.kind == refusedRows {
		target, query = j.rejects, url.Values{"ignore_unknown": {"true"}}
	}
	request, err := j.announce(p, digest(target.identity+"?"+query.Encode()))
	if err != nil {
		return nil, "", err
	}
	if p.kind == newRows && j.rejects != nil {
		query.Set("rejects", j.rejects.namespace+"."+j.rejects.name)
		query.Set("first_row", strconv.Itoa(p.places[0]+1))
	}
	repeatable := p.kind == refusedRows || !j.appends() && j.mode != rowjson.Delete
	for generation := request.Generation; ; generation++ {
		key = request.Key + strconv.Itoa(generation)
		reply, err = j.rows(ctx, tablePath(target.namespace, target.name, query), key, p.body)
		refused, ok := errors.AsType[*refusal](err)
		if ok && refused.code != string(problem.AlreadyApplied) &&
			(refused.aboutRow() || refused.status < http.StatusInternalServerError && !refused.passes() && j.pending[p.places[0]] == nil) {
			j.journal.record(entry{Key: request.Key}) // nothing was written
		}
		if err != nil || !reply.replayed || repeatable || j.stands(ctx, reply) {
			return reply, key, err
		}
	}
}

// announce records that a part is about to be sent to a target. If an earlier run got no reply for
// the same rows, it returns that request, so that the key is the same even if the rows have moved.
func (j *job) announce(p *part, target string) (*entry, error) {
	key := func(place int) string {
		return fmt.Sprintf("load/%s/%s/%d/%x/", target, j.journal.Salt, place, xxhash.Sum64(p.body))
	}
	if e := j.pending[p.places[0]]; e != nil {
		if p.kind == refusedRows || e.Key != key(e.Runs[0].First) {
			return nil, errInterrupted(e)
		}
		return e, nil
	}
	e := &entry{Key: key(p.places[0]), Pending: true, Generation: j.journal.Generation}
	if p.kind != refusedRows {
		for _, place := range p.places {
			e.add(place, j.hashes[place])
		}
		j.journal.record(e)
	}
	return e, nil
}

var rowPrefix = regexp.MustCompile(`^row ([0-9]+): `)

// locate makes the refusal of a part name the row and the line of the file.
func (p *part) locate(refused *refusal) {
	if found := rowPrefix.FindStringSubmatch(refused.text); found != nil {
		if row, err := strconv.Atoi(found[1]); err == nil && row >= 1 && row <= len(p.places) {
			refused.text = fmt.Sprintf("row %d: %s", p.places[row-1]+1, refused.text[len(found[0]):])
			refused.text += choice(p.lines[row-1] > 0, fmt.Sprintf(" (line %d)", p.lines[row-1]))
		}
	} else if refused.status == http.StatusForbidden { // a policy does not say which row it refuses
		refused.text += fmt.Sprintf(" (while writing rows %d to %d)", p.places[0]+1, p.places[len(p.places)-1]+1)
	}
	if refused.code == string(problem.DuplicateKey) {
		refused.hint = "--mode upsert replaces rows that exist, --rejects TABLE sets them aside"
	} else if refused.aboutRow() {
		refused.hint += choice(refused.hint != "", "; ") + "correct the file or add --rejects TABLE, and run the command again"
	}
}
