package compare

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// pathSegments takes a spansRequest and returns a spansReply, both as JSON.
const pathSegments = "/peer/v1/segments"

// These limit one request. A single span may have more bytes.
const (
	requestSpans = 1000
	requestBytes = 64 << 20
	maxBodyBytes = 1 << 20
	slowestRead  = 1 << 20 // bytes per second
)

// span is the changes of one of this node's segments. Other nodes may have them in several.
type span struct {
	Partition log.Partition `json:"partition"`
	From      log.Offset    `json:"from"`
	End       log.Offset    `json:"end"`

	table *catalog.Table
}

type spansRequest struct {
	Position string `json:"position"` // a node that has applied it has all spans
	Spans    []span `json:"spans"`

	bytes int64
}

type spansReply struct {
	// Digests has nil for a span that the node cannot read. Retention may have removed it, and
	// damage is reported by the check of the node's own files.
	Digests []*log.Digest `json:"digests"`
	Founder bool          `json:"founder"` // the replica is one of the cluster's first
}

// compareSegments compares all changes that this node keeps in some groups. They never change, so
// that needs no marker.
func (c *Comparer) compareSegments(ctx context.Context, groups log.GroupSet, r *report) error {
	var q spansRequest
	for _, table := range c.o.State.Catalog().StoredTables() {
		for _, p := range table.LogPartitions() {
			if !groups.Has(c.o.Log.GroupOf(p)) {
				continue
			}
			segments, _ := c.o.Log.Segments(p) // like a nil digest
			for _, s := range segments {
				if len(q.Spans) >= requestSpans || q.bytes >= requestBytes {
					c.compareSpans(ctx, groups, q, r)
					q = spansRequest{}
				}
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				if from := max(s.Base, c.o.Log.Start(p)); from < s.End {
					q.Spans, q.bytes = append(q.Spans, span{p, from, s.End, table}), q.bytes+s.Bytes
				}
			}
		}
	}
	c.compareSpans(ctx, groups, q, r)
	return context.Cause(ctx)
}

// compareSpans asks all members at the same time.
func (c *Comparer) compareSpans(ctx context.Context, groups log.GroupSet, q spansRequest, r *report) {
	ctx, cancel := context.WithTimeout(ctx, 2*stallTimeout+time.Duration(q.bytes/slowestRead)*time.Second)
	defer cancel()
	q.Position = groups.Of(c.o.Log.Position()).String()
	members := slices.Clone(r.members)
	replies, errs := make([]spansReply, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() { replies[i], errs[i] = c.askForSpans(ctx, m, q) })
	}
	asking.Wait()
	answered := map[log.NodeID]spansReply{}
	for i, m := range members {
		if errs[i] != nil {
			r.exclude(m.Replica.Node(), errs[i])
		} else {
			answered[m.Replica.Node()] = replies[i]
		}
	}
	r.mergeSpans(q.Spans, answered)
}

func (c *Comparer) askForSpans(ctx context.Context, m log.Member, q spansRequest) (reply spansReply, _ error) {
	if m.Replica == c.o.Identity.Replica {
		return c.digestSpans(ctx, q)
	}
	encoded, err := json.Marshal(q)
	if err != nil {
		return reply, err
	}
	body, err := c.request(ctx, http.MethodPost, "http://"+m.Target+pathSegments, bytes.NewReader(encoded))
	if err != nil {
		return reply, err
	}
	defer body.Close()
	if err := json.NewDecoder(body).Decode(&reply); err != nil {
		return reply, err
	}
	if len(reply.Digests) != len(q.Spans) {
		return reply, fmt.Errorf("it has sent %d of %d digests", len(reply.Digests), len(q.Spans))
	}
	return reply, nil
}

// sendSpans answers pathSegments. It returns an error only if it has sent nothing.
func (c *Comparer) sendSpans(w http.ResponseWriter, r *http.Request) error {
	if err := identity.Require(r.Context(), identity.Peer); err != nil {
		return err
	}
	ctx, leave, err := c.enter(r.Context())
	if err != nil {
		return err
	}
	defer leave()
	var q spansRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes)).Decode(&q); err != nil {
		return err
	}
	reply, err := c.digestSpans(ctx, q)
	if err == nil {
		_ = json.NewEncoder(w).Encode(reply) // the caller may have gone
	}
	return err
}

func (c *Comparer) digestSpans(ctx context.Context, q spansRequest) (spansReply, error) {
	position, err := log.ParsePosition(q.Position)
	if err != nil {
		return spansReply{}, err
	}
	waiting, cancel := context.WithTimeoutCause(ctx, stallTimeout, errBehind)
	defer cancel()
	if err := c.o.Log.Wait(waiting, position); err != nil {
		return spansReply{}, err
	}
	reply := spansReply{Digests: make([]*log.Digest, len(q.Spans)), Founder: c.o.Identity.IsFounder()}
	for i, s := range q.Spans {
		if d, err := c.o.Log.Digest(ctx, s.Partition, s.From, s.End); err == nil {
			reply.Digests[i] = &d
		}
	}
	return reply, context.Cause(ctx)
}

// mergeSpans compares the replies of the members that are still compared.
func (r *report) mergeSpans(spans []span, replies map[log.NodeID]spansReply) {
	for node, reply := range replies {
		r.founders[node] = reply.Founder
	}
	for i, s := range spans {
		var nodes []log.NodeID
		var digests []log.Digest
		for _, m := range r.members {
			if d := replies[m.Replica.Node()].Digests[i]; d != nil {
				nodes, digests = append(nodes, m.Replica.Node()), append(digests, *d)
			}
		}
		r.compare(s, nodes, s.values(digests))
	}
}

// values returns what must be equal of the digests. That includes the contents of batches, unless
// the topic is compacted, or their sizes show that it once was.
func (s span) values(digests []log.Digest) []value {
	compacted := s.table.Topic != nil && s.table.Topic.Compacts() ||
		slices.ContainsFunc(digests, func(d log.Digest) bool { return d.BatchBytes != digests[0].BatchBytes })
	values := make([]value, len(digests))
	for i, d := range digests {
		values[i] = value{present: true, sum: d.Changes}
		if !compacted {
			values[i].sum ^= d.Batches
		}
	}
	return values
}

// IsOffset implements entry.
func (span) IsOffset() bool { return false }

// Describe implements entry.
func (s span) Describe(*catalog.Catalog) (table, entry string) {
	what, partition := "changes", s.Partition.ID
	if partition >= log.FirstBatches {
		what, partition = "records", partition-log.FirstBatches
	}
	return s.table.QualifiedName(), fmt.Sprintf("%s %d to %d of partition %d", what, s.From, s.End-1, partition)
}
