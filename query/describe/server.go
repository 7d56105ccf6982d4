package describe

import (
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/cache"
)

// Setting is a key of the server's configuration as system.settings shows it: without secrets.
type Setting struct{ Name, Value, Default, Description string }

// Storage is a place where this node keeps data, as system.storages shows it.
type Storage struct {
	Name  string // state, log, data_files, cache, or the name from CREATE STORAGE
	Kind  string
	Place string // as the settings name it, without secrets
	Bytes int64  // that are used, negative: unknown
	Free  int64  // that are left, negative: unknown

	Endpoint, Error string // of an object store; may be empty
}

// Subscription is a stored live query as system.subscriptions shows it.
type Subscription struct {
	ID, Table, Owner string
	Named, Connected bool
	Position         string // empty: none yet
	Behind           int64  // changes, negative: unknown
}

func (s *System) settings(*catalog.Catalog) (rows [][]datum.Value) {
	for _, one := range s.Settings {
		rows = append(rows, textsOf(one.Name, one.Value, one.Default, one.Description))
	}
	return rows
}

func (s *System) storages(*catalog.Catalog) (rows [][]datum.Value) {
	if s.Storages == nil {
		return nil
	}
	for _, one := range s.Storages() {
		rows = append(rows, append(textsOf(one.Name, one.Kind, one.Place), nonNegative(one.Bytes), nonNegative(one.Free), nonEmpty(one.Endpoint), nonEmpty(one.Error)))
	}
	return rows
}

func (s *System) subscriptions(*catalog.Catalog) (rows [][]datum.Value) {
	if s.Subscriptions == nil {
		return nil
	}
	for _, one := range s.Subscriptions() {
		rows = append(rows, append(textsOf(one.ID, one.Table, one.Owner),
			datum.BoolOf(one.Named), datum.BoolOf(one.Connected), nonEmpty(one.Position), nonNegative(one.Behind)))
	}
	return rows
}

func (s *System) slowdowns(*catalog.Catalog) (rows [][]datum.Value) {
	for _, one := range s.Admission.Slowdowns() {
		rows = append(rows, []datum.Value{
			datum.TextOf(string(one.Resource)), nonEmpty(one.Subject), datum.TextOf(one.Reason()), bigint(int64(one.Waiting)),
			bigint(one.Delay.Milliseconds()), bigint(int64(one.Refused)), nonEmpty(one.User),
		})
	}
	return rows
}

// clientSessions lists the sessions of this node in the order of their beginning. One that has not
// run a statement yet has no user.
func (s *System) clientSessions(*catalog.Catalog) (rows [][]datum.Value) {
	for _, one := range s.Sessions.All() {
		user, used := datum.Value{}, datum.Value{}
		if one.Statements > 0 {
			user, used = datum.TextOf(one.User), datum.IntOf(datum.TimestampTZ, one.Used)
		}
		rows = append(rows, []datum.Value{bigint(one.ID), user, datum.IntOf(datum.TimestampTZ, one.Since), bigint(one.Statements), used})
	}
	return rows
}

// Cache describes a cache as system.caches shows it.
type Cache struct {
	Name              string
	Entries, Capacity int // the capacity of sessions is that of one
	*cache.Counts
}

func (s *System) caches(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, one := range s.Caches(c) {
		values := []datum.Value{datum.TextOf(one.Name), bigint(int64(one.Entries)), bigint(int64(one.Capacity))}
		for _, n := range []*atomic.Int64{&one.Hits, &one.Misses, &one.Full, &one.Schema, &one.Idle, &one.Cleared} {
			values = append(values, bigint(n.Load()))
		}
		rows = append(rows, values)
	}
	return rows
}

func cacheFields() []datum.Field {
	return fields("cache", datum.Text, "entries", datum.BigInt, "capacity", datum.BigInt, "hits", datum.BigInt, "misses", datum.BigInt, "evicted_full", datum.BigInt,
		"evicted_schema", datum.BigInt, "evicted_idle", datum.BigInt, "evicted_cleared", datum.BigInt)
}
