package retention

import (
	"cmp"
	"time"

	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Lifetime says how long the data files of a stream keep rows that have left the log. A row expires when
// its run exceeds one of the limits, and all views have read it.
type Lifetime struct {
	Age   limit.Duration // since the flush; 0: rows expire as soon as they leave the log
	Bytes limit.Bytes    // of the newer runs

	// Slack is how much longer a row may stay because its run is merged with later ones.
	Slack time.Duration

	unread func() []log.Offset // see readiness.Tracker.Unread
}

// Lifetime returns the limits of the data files of t. While expiry is paused, only their size counts.
func (r *Enforcer) Lifetime(t *catalog.Table) Lifetime {
	ttl := r.ttl(t)
	l := Lifetime{Age: ttl, Bytes: limit.Unlimited, Slack: time.Duration(ttl / 10)}
	if ttl == limit.WithRetention {
		kept := r.retention(t)
		l.Age, l.Slack = kept.Age, time.Duration(kept.Age/10)
		if partitions := limit.Bytes(t.Topic.Partitions); kept.Bytes < limit.Unlimited/partitions {
			l.Bytes = kept.Bytes * partitions
		}
		if !isCompacted(t) && !t.Topic.IsTiered() { // the rows of those leave the log before their records
			l.Age = 0
		}
	}
	if r.node.Held(t.Created) {
		l.Age = limit.Unlimited
	}
	l.unread = func() []log.Offset { return r.node.State.Readiness().Unread(t) }
	return l
}

// Cutoffs returns which rows of files have expired. now is in microseconds.
func (l Lifetime) Cutoffs(files *history.Table, now int64) manifest.Cutoffs {
	if l.Age == limit.Unlimited && l.Bytes == limit.Unlimited {
		return nil
	}
	runs, newer := files.Runs(), int64(0)
	for _, run := range runs {
		newer += run.Bytes
	}
	exceeding := 0
	for _, run := range runs {
		newer -= run.Bytes
		old := l.Age == 0 || run.Files[0].Created < now-time.Duration(l.Age).Microseconds()
		if !old && newer < int64(l.Bytes) {
			break
		}
		exceeding++
	}
	starts, unread := manifest.Cutoffs{}, []log.Offset(nil)
	if exceeding > 0 { // it may ask other nodes
		unread = l.unread()
	}
	for p, start := range files.LogStarts {
		if p < len(unread) {
			start = min(start, unread[p])
		}
		starts[log.PartitionID(p)] = start
	}
	return starts.Within(runs[:exceeding])
}

// ttl returns the TTL of the rows of t, which may be limit.WithRetention for a topic.
func (r *Enforcer) ttl(t *catalog.Table) limit.Duration {
	if t.Topic != nil {
		return cmp.Or(t.Options.TTL, r.options.TopicTTL, limit.Unlimited)
	}
	return ownTTL(t)
}

// ownTTL returns the age at which the rows of t expire even if its retention is longer. The server's
// default for topics has no such effect, because clients rely on the retention that they have set.
func ownTTL(t *catalog.Table) limit.Duration {
	if t.Kind != catalog.Stream || t.Options.TTL == limit.WithRetention {
		return limit.Unlimited
	}
	return cmp.Or(t.Options.TTL, limit.Unlimited)
}

// redate plans to correct the times of the data files that were written before a reset of the time.
func (r *Enforcer) redate(v *materializer.View, t *catalog.Table) (*mutation.Batch, func(), error) {
	b, err := manifest.Redate(v, t, r.node.Log.Corrected)
	return b, nil, err
}

// expire plans to remove the oldest runs of a stream if all their rows have expired. Package compact
// rewrites the runs that have expired in part.
func (r *Enforcer) expire(v *materializer.View, t *catalog.Table) (*mutation.Batch, func(), error) {
	files, err := history.Read(v, t)
	if err != nil {
		return nil, nil, err
	}
	now := r.node.Now()
	b, expired, err := manifest.Expire(v, t, files.Runs(), r.Lifetime(t).Cutoffs(files, now), now)
	if b == nil || err != nil {
		return nil, nil, err
	}
	return b, func() {
		r.options.Garbage.MarkObsolete(expired)
		r.node.Logger.Info("data files expired", "table", t.QualifiedName(), "files", len(expired))
	}, nil
}
