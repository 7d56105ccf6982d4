package schemaregistry

import (
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"
)

type compatibilityReply struct {
	IsCompatible bool     `json:"is_compatible"`
	Messages     []string `json:"messages,omitempty"`
}

// Check says whether a schema could follow a version of a subject, or all that the subject's
// compatibility is about if the path names none. A subject without versions takes any.
func (r *Registry) Check(c echo.Context) error {
	d, err := r.definition(c)
	if err != nil {
		return err
	}
	faults, err := r.faults(c, d)
	if e, ok := errors.AsType[*Error](err); ok {
		if number, _ := numberOf(c); e.Code == codeNoSubject && number > 0 {
			return noVersion(number)
		}
		if e.Code == codeInvalidSchema && flag(c, "verbose") {
			faults, err = []string{e.Message}, nil
		}
	}
	if err != nil {
		return err
	}
	answer := compatibilityReply{IsCompatible: len(faults) == 0}
	if flag(c, "verbose") {
		answer.Messages = faults
	}
	return reply(c, http.StatusOK, answer)
}

func (r *Registry) faults(c echo.Context, d *definition) ([]string, error) {
	s, p, err := r.seen(c)
	if err != nil {
		return nil, err
	}
	next, err := p.parse(s.name, d)
	if err != nil {
		return nil, err
	}
	if err := next.schema.Validate(); err != nil {
		return nil, invalidSchema(err)
	}
	if s.table != nil {
		if fault := s.misfit(next.schema); fault != "" {
			return []string{fault}, nil
		}
		return nil, nil
	}
	against, err := p.versionsToCheck(c, s)
	if err != nil {
		return nil, err
	}
	faults, _, err := p.checkVersions(p.levelOf(s.name), next.schema, against)
	return faults, err
}

// versionsToCheck returns the version in the path, or all active ones if it names none.
func (p *registryView) versionsToCheck(c echo.Context, s subject) ([]*version, error) {
	if c.Param("version") == "" {
		return p.active(s.name), nil
	}
	number, err := numberOf(c)
	if err != nil {
		return nil, err
	}
	v, err := p.wanted(s, number, false)
	return []*version{v}, err
}
