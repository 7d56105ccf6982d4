// Package dump converts definitions in the catalog to the SQL statements that create them.
//
// The statements depend neither on the session's schema nor on the history of an object. If a
// definition cannot be reproduced exactly, the script has a warning.
package dump

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/sequence"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/read"
)

// Script collects statements about one version of the catalog. It does not check privileges.
type Script struct {
	Catalog *catalog.Catalog
	Reads   *read.Engine
	Call    *call.Call

	Sequences *sequence.Service
	Sources   *Sources // may be nil

	Statements []string // without semicolons
	Warnings   []string

	complete bool              // the script has all definitions
	pending  []*catalog.Object // of a complete script
}

func (s *Script) addf(format string, args ...any) {
	s.Statements = append(s.Statements, fmt.Sprintf(format, args...))
}

func (s *Script) warnf(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}

// All adds all definitions, in an order in which root can run them on an empty server. Root owns
// every object until all exist, so no statement depends on the privileges of a view's owner. Grants
// follow policies, so a script that stops early leaves no table unprotected.
func (s *Script) All(ctx context.Context) error {
	s.complete, s.Catalog = true, s.Catalog.WithoutTemporary()
	s.warnOfLegacyRoutines()
	s.roles()
	s.storages()
	for _, name := range s.schemas() {
		if name == catalog.DefaultNamespace {
			s.addf("CREATE SCHEMA IF NOT EXISTS %s", sqlquote.Ident(name)) // an empty script would be an error
		} else {
			s.addf("CREATE SCHEMA %s", sqlquote.Ident(name))
		}
	}
	for _, e := range s.Catalog.Enums() {
		s.Enum(e)
	}
	s.createSequences(s.Catalog.Sequences())
	s.pending = s.Catalog.Objects().All()
	s.objects(func(o *catalog.Object) bool { return o.Kind == catalog.ExtensionObject })
	s.objects(s.precedesTables)
	s.baseTables()
	s.objects(s.precedesViews)
	views := s.viewsInOrder()
	for _, v := range views {
		if err := s.anyView(ctx, v); err != nil {
			return err
		}
	}
	for _, t := range s.tables() {
		s.indexes(t)
		if s.security(t) == catalog.RowSecurityDisabled {
			s.rowSecurity(t)
		}
	}
	for _, t := range s.tables() { // enabling it also protects the dependents that are not disabled yet
		if s.security(t) == catalog.RowSecurityEnabled {
			s.rowSecurity(t)
		}
	}
	for _, t := range s.tables() {
		s.keys(t, false)
		s.ownedSequences(t)
		s.policies(t)
		s.comments(tableComments(t))
	}
	s.objects(func(o *catalog.Object) bool { return o.Kind != catalog.ScheduleObject })
	s.privileges()
	for _, v := range views {
		if err := s.refreshAsOwner(ctx, v.table); err != nil {
			return err
		}
	}
	err := s.sequencePositions(ctx)
	s.objects(func(*catalog.Object) bool { return true }) // a job can run as soon as it exists
	s.renewCalls()
	return err
}

// Table adds a table, topic, materialized view or queue with its indexes and row policies.
func (s *Script) Table(ctx context.Context, t *catalog.Table) error {
	s.createSequences(s.Catalog.SequencesOf(t))
	if t.Derived == nil {
		s.baseTable(t)
	} else if err := s.derived(ctx, "CREATE", t); err != nil {
		return err
	}
	s.indexes(t)
	s.keys(t, false)
	s.rowSecurity(t)
	s.ownedSequences(t)
	s.policies(t)
	s.comments(tableComments(t))
	for _, o := range s.Catalog.Objects().On(t.ID) {
		s.Object(o)
	}
	return nil
}

func (s *Script) schemas() []string {
	return slices.DeleteFunc(slices.Clone(s.Catalog.Namespaces()), func(name string) bool { return name == catalog.SystemNamespace })
}

func (s *Script) tables() []*catalog.Table {
	return slices.DeleteFunc(slices.Clone(s.Catalog.Tables()), IsInternal)
}

// IsInternal reports whether the server creates t for itself, so that it has no statement.
func IsInternal(t *catalog.Table) bool {
	return t.Namespace == catalog.SystemNamespace || t.Topic != nil && t.Topic.Staging
}

func qualified(namespace, name string) string {
	return sqlquote.Ident(namespace) + "." + sqlquote.Ident(name)
}

func nameOf(t *catalog.Table) string { return qualified(t.Namespace, t.Name) }

// Enum adds an enum.
func (s *Script) Enum(e *datum.Enum) {
	labels := make([]string, len(e.Labels))
	for i, label := range e.Labels {
		labels[i] = sqlquote.String(label)
	}
	s.addf("CREATE TYPE %s AS ENUM (%s)", e.SQL(), strings.Join(labels, ", "))
}

// storages adds the storages without their keys. IF NOT EXISTS lets an administrator create them
// beforehand, with keys or in another bucket.
func (s *Script) storages() {
	for _, def := range s.Catalog.Storages() {
		if def.Dropped != 0 {
			continue
		}
		with := new(options)
		with.text("url", def.String())
		with.text("endpoint", def.Endpoint)
		with.text("region", def.Region)
		with.text("url_style", def.URLStyle)
		s.addf("CREATE STORAGE IF NOT EXISTS %s%s", sqlquote.Ident(def.Name), with)
		if def.AccessKey != "" {
			s.warnf("the keys of storage %q are omitted; set them with ALTER STORAGE", def.Name)
		}
	}
}
