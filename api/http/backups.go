package http

import (
	"context"
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/audit"
)

// Backups provides backups to clients. *backup.Server implements it.
type Backups interface {
	Begin(ctx context.Context, allowStale bool) (wire.Backup, error)
	Describe(id string) (wire.Backup, error)
	Part(ctx context.Context, id, name string) (*backup.Part, error)
	End(id string) error
}

// beginBackup serves POST /v1/backup.
func (s *Server) beginBackup(c echo.Context) error {
	if s.backups == nil {
		return errNoBackups()
	}
	stale, err := boolParam(c.QueryParam("stale"), "stale", false)
	if err != nil {
		return err
	}
	b, err := s.backups.Begin(c.Request().Context(), stale)
	if err != nil {
		return err
	}
	if err := s.checkCallerAgain(c.Request().Context()); err != nil { // Begin has caught up
		_ = s.backups.End(b.ID) // it expires otherwise
		return err
	}
	s.auditChange(c.Request().Context(), audit.Backup, b.ID)
	s.reply(c, http.StatusCreated, b)
	return nil
}

// describeBackup serves GET /v1/backup/{id}.
func (s *Server) describeBackup(c echo.Context) error {
	if s.backups == nil {
		return errNoBackups()
	}
	b, err := s.backups.Describe(c.Param("id"))
	if err != nil {
		return err
	}
	s.reply(c, http.StatusOK, b)
	return nil
}

// endBackup serves DELETE /v1/backup/{id}.
func (s *Server) endBackup(c echo.Context) error {
	if s.backups == nil {
		return errNoBackups()
	}
	if err := s.backups.End(c.Param("id")); err != nil {
		return err
	}
	return c.NoContent(http.StatusNoContent)
}

// backupPart serves GET /v1/backup/{id}/{part}. The checksum is sent in a trailer, because the part
// is generated while it is sent.
func (s *Server) backupPart(c echo.Context) error {
	if s.backups == nil {
		return errNoBackups()
	}
	name := c.Param("*")
	ctx := c.Request().Context()
	part, err := s.backups.Part(ctx, c.Param("id"), name)
	if err != nil {
		return err
	}
	defer part.Close()
	h := c.Response().Header()
	h.Set(echo.HeaderContentType, echo.MIMEOctetStream)
	h.Set("Trailer", backup.TrailerSum)
	sum, err := part.Send(ctx, c.Response())
	switch {
	case err == nil:
		h.Set(backup.TrailerSum, sum)
		return nil
	case ctx.Err() != nil:
		return errors.Join(problem.New(problem.Cancelled, "the client went away"), err)
	}
	return err
}

func errNoBackups() error {
	return problem.New(problem.NotFound, "this server makes no backups")
}
