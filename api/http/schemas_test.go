package http

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/security/identity"
)

// schemaClient returns the registry client of franz-go.
func (s *stack) schemaClient(t *testing.T) *sr.Client {
	t.Helper()
	c, err := sr.NewClient(sr.URLs(s.url + schemaregistry.Prefix))
	must(t, err)
	return c
}

// TestSchemaRegistryClient performs typical client operations and checks their results.
func TestSchemaRegistryClient(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE notes (id BIGINT PRIMARY KEY, body TEXT)`)
	c, ctx := s.schemaClient(t), t.Context()
	const subject = "com.example/Order #1" // must be escaped in the URL path
	order := sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`}
	made, err := c.CreateSchema(ctx, subject, order)
	must(t, err)
	if made.Subject != subject || made.Version != 1 || made.ID == 0 {
		t.Errorf("registered %+v", made)
	}
	found, err := c.LookupSchema(ctx, subject, order)
	must(t, err)
	byID, err := c.SchemaByID(ctx, made.ID)
	must(t, err)
	if found.ID != made.ID || byID.Schema != order.Schema {
		t.Errorf("found %+v and %+v", found, byID)
	}
	needy := sr.Schema{Schema: strings.Replace(order.Schema, `"id"`, `"other"`, 1)}
	_, err = c.CreateSchema(ctx, subject, needy)
	hasCode(t, err, 409)
	check, err := c.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, needy)
	must(t, err)
	if check.Is || len(check.Messages) == 0 {
		t.Errorf("the check says %+v", check)
	}
	for _, set := range c.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject) {
		must(t, set.Err)
	}
	second, err := c.CreateSchema(ctx, subject, needy)
	must(t, err)
	if second.Version != 2 {
		t.Errorf("the second version is %+v", second)
	}
	for _, level := range c.Compatibility(ctx, subject, sr.GlobalSubject) {
		if want := map[string]sr.CompatibilityLevel{subject: sr.CompatNone, "": sr.CompatBackward}[level.Subject]; level.Err != nil || level.Level != want {
			t.Errorf("compatibility %+v, want %s", level, want)
		}
	}
	subjects, err := c.Subjects(ctx)
	must(t, err)
	for _, want := range []string{subject, "default.notes-value", "default.notes-key", "default.notes.protobuf-value", "default.notes.jsonschema-value"} {
		if !slices.Contains(subjects, want) {
			t.Errorf("%q lacks %s", subjects, want)
		}
	}
	s.sql(`ALTER TABLE notes ADD COLUMN at DATE`)
	table, err := c.SchemaByVersion(ctx, "notes-value", -1)
	must(t, err)
	if table.Version != 2 || !strings.Contains(table.Schema.Schema, `"at"`) {
		t.Errorf("the table has %+v", table)
	}
	_, err = c.DeleteSubject(ctx, subject, sr.HardDelete)
	hasCode(t, err, 40405)
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		versions, err := c.DeleteSubject(ctx, subject, how)
		must(t, err)
		if !slices.Equal(versions, []int{1, 2}) {
			t.Errorf("deleted %v", versions)
		}
	}
	_, err = c.SchemaByID(ctx, made.ID)
	hasCode(t, err, 40403)
	_, err = c.SchemaByVersion(ctx, subject, 1)
	hasCode(t, err, 40401)
}

func hasCode(t *testing.T, err error, code int) {
	t.Helper()
	var refused *sr.ResponseError
	if !errors.As(err, &refused) || refused.ErrorCode != code || refused.Message == "" {
		t.Errorf("error %v, want the code %d", err, code)
	}
}

// TestSchemasAreForThoseOfTheTable reads a table's schemas as callers with and without privileges
// on the table.
func TestSchemasAreForThoseOfTheTable(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE SCHEMA app; CREATE TABLE app.secrets (id BIGINT PRIMARY KEY, salary INT); CREATE ROLE reader LOGIN; CREATE ROLE other LOGIN;
		GRANT CONSUME ON app.secrets TO reader; CREATE SCHEMA its; CREATE TABLE its.t (id INT PRIMARY KEY); GRANT ALL ON SCHEMA its TO other`)
	made, err := s.schemaClient(t).SchemaByVersion(t.Context(), "app.secrets-value", -1)
	must(t, err)
	for name, sees := range map[string]bool{"reader": true, "other": false} {
		caller, err := s.options.Materializer.Catalog().Rights().Caller(name, identity.Login{}, 0)
		must(t, err)
		c := s.serveAs(t, caller).schemaClient(t)
		for what, ask := range map[string]func(context.Context) error{
			"subject": func(ctx context.Context) error { _, err := c.SchemaByVersion(ctx, "app.secrets-value", -1); return err },
			"id":      func(ctx context.Context) error { _, err := c.SchemaByID(ctx, made.ID); return err },
			"list": func(ctx context.Context) error {
				all, err := c.Subjects(ctx)
				if err == nil && !slices.Contains(all, "app.secrets-value") {
					err = errors.New("it is not listed")
				}
				return err
			},
		} {
			if err := ask(t.Context()); (err == nil) != sees {
				t.Errorf("%s asks for the %s: %v", name, what, err)
			}
		}
		_, err = c.CreateSchema(t.Context(), "app.secrets-value", sr.Schema{Schema: `{"type":"record","name":"r","fields":[{"name":"id","type":"long"}]}`})
		if err == nil {
			t.Errorf("%s registers a schema of the table", name)
		}
	}
}
