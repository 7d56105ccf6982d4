package schemaregistry

import (
	"cmp"
	"database/sql"
	"net/http"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The settings without a subject in their path are the server's own, which apply to each subject
// without one.

// shown returns whose settings the path names, if the caller may know of it; "" is the server.
func (r *Registry) shown(c echo.Context) (string, error) {
	if c.Param("subject") == "" {
		return "", nil
	}
	s := r.named(c)
	if !r.access(c).sees(s) {
		return "", noSubject(s.name)
	}
	return s.name, nil
}

// configBody is the configuration as PUT takes and returns it. What is absent stays unchanged.
type configBody struct {
	Compatibility schema.Compatibility `json:"compatibility,omitempty"`
	Normalize     *bool                `json:"normalize,omitempty"`
}

// configReply is the configuration as GET and DELETE return it.
type configReply struct {
	Level     schema.Compatibility `json:"compatibilityLevel"`
	Normalize *bool                `json:"normalize,omitempty"`
}

func replyConfig(c echo.Context, level schema.Compatibility, normalize sql.Null[bool]) error {
	answer := configReply{Level: level}
	if normalize.Valid {
		answer.Normalize = &normalize.V
	}
	return reply(c, http.StatusOK, answer)
}

// Config shows the compatibility, and whether schemas are normalized.
func (r *Registry) Config(c echo.Context) error {
	subject, err := r.shown(c)
	if err != nil {
		return err
	}
	p, err := r.view()
	if err != nil {
		return err
	}
	own := p.settings[subject]
	if flag(c, "defaultToGlobal") {
		own.normalize = cmp.Or(own.normalize, p.settings[""].normalize)
	} else if subject != "" && own.compatibility == "" && !own.normalize.Valid {
		return refuse(codeNoCompatibility, "Subject '%s' does not have subject-level compatibility configured", subject)
	}
	return replyConfig(c, p.levelOf(subject), own.normalize)
}

// SetConfig sets the compatibility, whether schemas are normalized, or both.
func (r *Registry) SetConfig(c echo.Context) error {
	var wanted configBody
	if err := body(c, &wanted); err != nil {
		return err
	}
	wanted.Compatibility = schema.Compatibility(strings.ToUpper(string(wanted.Compatibility)))
	if !wanted.Compatibility.IsValid() && (wanted.Compatibility != "" || wanted.Normalize == nil) {
		return refuse(codeInvalidLevel, "Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, "+
			"forward_transitive, and full_transitive")
	}
	_, err := r.set(c, func(s *settings) {
		s.compatibility = cmp.Or(wanted.Compatibility, s.compatibility)
		if wanted.Normalize != nil {
			s.normalize = sql.Null[bool]{V: *wanted.Normalize, Valid: true}
		}
	})
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, wanted)
}

// DeleteConfig resets what SetConfig sets, and shows what it was.
func (r *Registry) DeleteConfig(c echo.Context) error {
	before, err := r.set(c, func(s *settings) { *s = settings{mode: s.mode} })
	if err != nil {
		return err
	}
	return replyConfig(c, cmp.Or(before.compatibility, schema.Backward), before.normalize)
}

// set changes settings and returns what they were.
func (r *Registry) set(c echo.Context, change func(*settings)) (before settings, err error) {
	subject := ""
	if c.Param("subject") != "" { // those of the server ask for more, which the route says
		s, err := r.allowed(c, identity.Own)
		if err != nil {
			return before, err
		}
		subject = s.name
	}
	if _, err := r.catchUp(c.Request().Context()); err != nil { // an old value may look like the wanted one
		return before, err
	}
	err = r.change(c.Request().Context(), func(e *edit) error {
		before = e.settings[subject]
		after := before
		change(&after)
		if after == before {
			return nil
		}
		e.settings[subject] = after
		switch {
		case subject == "":
			e.changed = true // each change writes this row
		case after == settings{}:
			e.remove(catalog.SystemSchemaSettings, datum.TextOf(subject))
		default:
			e.write(catalog.SystemSchemaSettings, mutation.Upsert, after.row(subject, e.now))
		}
		return nil
	})
	return before, err
}

type modeBody struct {
	Mode Mode `json:"mode"`
}

// Mode shows what may be done.
func (r *Registry) Mode(c echo.Context) error {
	subject, err := r.shown(c)
	if err != nil {
		return err
	}
	p, err := r.view()
	if err != nil {
		return err
	}
	if subject != "" && p.settings[subject].mode == "" && !flag(c, "defaultToGlobal") {
		return refuse(codeNoMode, "Subject '%s' does not have subject-level mode configured", subject)
	}
	return reply(c, http.StatusOK, modeBody{p.modeOf(subject)})
}

// SetMode sets what may be done.
func (r *Registry) SetMode(c echo.Context) error {
	var wanted modeBody
	if err := body(c, &wanted); err != nil {
		return err
	}
	mode := Mode(strings.ToUpper(string(wanted.Mode)))
	if !mode.isValid() {
		return refuse(codeInvalidMode, "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT")
	}
	if _, err := r.set(c, func(s *settings) { s.mode = mode }); err != nil {
		return err
	}
	return reply(c, http.StatusOK, modeBody{mode})
}

// DeleteMode takes the mode back.
func (r *Registry) DeleteMode(c echo.Context) error {
	before, err := r.set(c, func(s *settings) { s.mode = "" })
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, modeBody{cmp.Or(before.mode, ReadWrite)})
}

// Mode says what clients may do with a subject, or with all that have no mode of their own.
type Mode string

// The modes that clients set.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	Import           Mode = "IMPORT" // ids and versions are given by the client, as when a registry moves
)

func (m Mode) isValid() bool {
	return slices.Contains([]Mode{ReadWrite, ReadOnly, ReadOnlyOverride, Import}, m)
}

// modeOf returns the mode that applies to a subject.
func (p *registryView) modeOf(subject string) Mode {
	general := p.settings[""].mode
	if general == ReadOnlyOverride {
		return general
	}
	return cmp.Or(p.settings[subject].mode, general, ReadWrite)
}

// mayWrite returns the refusal to change a subject that is read-only.
func (p *registryView) mayWrite(subject string) error {
	if m := p.modeOf(subject); m == ReadOnly || m == ReadOnlyOverride {
		return refuse(codeNotPermitted, "Subject '%s' is in read-only mode", subject)
	}
	return nil
}
