// Package admin serves /v1/cluster and /v1/backup. The cluster layer, which is above this one,
// implements its interfaces.
package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/audit"
)

// Handler serves the routes. A route must not be called if its component is nil. It is safe for
// concurrent use.
type Handler struct {
	Cluster  Cluster
	Comparer Comparer
	Backups  Backups
	Audit    *audit.Log // may be nil
	Reader   *request.Reader
}

// auditChange records an administrative action of the caller in the audit log.
func (s *Handler) auditChange(ctx context.Context, action, object string) {
	caller, _ := identity.FromContext(ctx)
	s.Audit.Write(ctx, audit.By(&caller, action, object))
}

// Cluster lets operators inspect and change the cluster.
type Cluster interface {
	Status(ctx context.Context) (wire.ClusterStatus, error)
	Add(ctx context.Context, q wire.ClusterChange) error
	Remove(ctx context.Context, q wire.ClusterChange) error
	Replace(ctx context.Context, q wire.ClusterChange) error
	Promote(ctx context.Context, node log.NodeID) error
	Transfer(ctx context.Context, node log.NodeID) error
	Drain(ctx context.Context, node log.NodeID) error
	Undrain(ctx context.Context, node log.NodeID) error
	AddGroups(ctx context.Context, last uint64, nodes ...uint64) error
	MoveGroup(ctx context.Context, q wire.ClusterChange) error
	Rebalance(ctx context.Context, q wire.ClusterChange) error
	PauseExpiry(ctx context.Context) error
	ResumeExpiry(ctx context.Context) error
}

// ClusterStatus serves GET /v1/cluster.
func (s *Handler) ClusterStatus(c echo.Context) error {
	status, err := s.Cluster.Status(c.Request().Context())
	if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, status)
}

// maxChange is the maximum size of a membership change request in bytes.
const maxChange = 4 << 10

// ChangeCluster serves POST /v1/cluster/:change. It responds with the status after the change.
func (s *Handler) ChangeCluster(c echo.Context) error {
	var q wire.ClusterChange
	if err := s.Reader.JSON(c, maxChange, &q, `{"node": 3}, to add a node {"node": 4, "address": "host:port"}`); err != nil {
		return err
	}
	if err := s.change(c.Request().Context(), c.Param("change"), q); err != nil {
		return err
	}
	s.auditChange(c.Request().Context(), "CLUSTER "+strings.ToUpper(c.Param("change")), objectOf(c.Param("change"), q))
	if err := s.ClusterStatus(c); err != nil {
		return problem.New(problem.Internal, "the change is complete, but the status of the cluster cannot be read").
			WithHint("ask another node for the status").Because(err)
	}
	return nil
}

// objectOf describes a change of the cluster for the audit log.
func objectOf(change string, q wire.ClusterChange) string {
	object := "node " + strconv.FormatUint(q.Node, 10)
	switch change {
	case "add-group":
		object = "the next Raft group"
		if q.Group > 0 {
			object = "Raft groups up to " + strconv.FormatUint(q.Group, 10)
		}
	case "move-group":
		object = "Raft group " + strconv.FormatUint(q.Group, 10)
	case "rebalance":
		object = "all Raft groups"
	case "pause-expiry", "resume-expiry":
		object = "all data"
	}
	parts := []string{object}
	for _, detail := range []struct {
		applies bool
		text    string
	}{
		{len(q.Nodes) > 0, fmt.Sprintf(" on nodes %v", q.Nodes)},
		{q.From != 0, fmt.Sprintf(" from node %d", q.From)},
		{q.To != 0, fmt.Sprintf(" to node %d", q.To)},
		{len(q.Without) > 0, fmt.Sprintf(" without nodes %v", q.Without)},
		{q.AcceptDataLoss, ", accepting data loss"},
	} {
		if detail.applies {
			parts = append(parts, detail.text)
		}
	}
	return strings.Join(parts, "")
}

func (s *Handler) change(ctx context.Context, change string, q wire.ClusterChange) error {
	node := log.NodeID(q.Node)
	switch change {
	case "add":
		return s.Cluster.Add(ctx, q)
	case "remove":
		return s.Cluster.Remove(ctx, q)
	case "replace":
		return s.Cluster.Replace(ctx, q)
	case "promote":
		return s.Cluster.Promote(ctx, node)
	case "transfer":
		return s.Cluster.Transfer(ctx, node)
	case "drain":
		return s.Cluster.Drain(ctx, node)
	case "undrain":
		return s.Cluster.Undrain(ctx, node)
	case "add-group":
		return s.Cluster.AddGroups(ctx, q.Group, q.Nodes...)
	case "move-group":
		return s.Cluster.MoveGroup(ctx, q)
	case "rebalance":
		return s.Cluster.Rebalance(ctx, q)
	case "pause-expiry":
		return s.Cluster.PauseExpiry(ctx)
	case "resume-expiry":
		return s.Cluster.ResumeExpiry(ctx)
	}
	return problem.New(problem.NotFound, "there is no change %q of a cluster", change).WithHint("the changes are add, remove, replace, promote, transfer, drain, undrain, add-group, move-group, rebalance, pause-expiry and resume-expiry")
}

// Comparer compares the replicas of the cluster and checks their files.
type Comparer interface {
	Compare(ctx context.Context) (wire.Comparison, error)
}

// CompareReplicas serves POST /v1/cluster/verify.
func (s *Handler) CompareReplicas(c echo.Context) error {
	result, err := s.Comparer.Compare(c.Request().Context())
	if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, result)
}

// Backups provides backups to clients.
type Backups interface {
	Begin(ctx context.Context, allowStale bool) (wire.Backup, error)
	Describe(id string) (wire.Backup, error)
	Part(ctx context.Context, id, name string) (BackupPart, error)
	End(id string) error
}

// BackupPart is an open file of a backup.
type BackupPart interface {
	Send(ctx context.Context, w io.Writer) (sha256 string, err error)
	Close()
}

// BeginBackup serves POST /v1/backup.
func (s *Handler) BeginBackup(c echo.Context) error {
	stale, err := request.Bool(c.QueryParam("stale"), "stale", false)
	if err != nil {
		return err
	}
	b, err := s.Backups.Begin(c.Request().Context(), stale)
	if err != nil {
		return err
	}
	if err := s.Reader.CheckCallerAgain(c.Request().Context()); err != nil { // Begin has caught up
		_ = s.Backups.End(b.ID) // it expires otherwise
		return err
	}
	s.auditChange(c.Request().Context(), audit.Backup, b.ID)
	return response.JSON(c, http.StatusCreated, b)
}

// DescribeBackup serves GET /v1/backup/{id}.
func (s *Handler) DescribeBackup(c echo.Context) error {
	b, err := s.Backups.Describe(c.Param("id"))
	if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, b)
}

// EndBackup serves DELETE /v1/backup/{id}.
func (s *Handler) EndBackup(c echo.Context) error {
	if err := s.Backups.End(c.Param("id")); err != nil {
		return err
	}
	return c.NoContent(http.StatusNoContent)
}

// SendBackupPart serves GET /v1/backup/{id}/{part}. The checksum is sent in a trailer, because the
// part is generated while it is sent.
func (s *Handler) SendBackupPart(c echo.Context) error {
	name := c.Param("*")
	ctx := c.Request().Context()
	part, err := s.Backups.Part(ctx, c.Param("id"), name)
	if err != nil {
		return err
	}
	defer part.Close()
	h := c.Response().Header()
	h.Set(echo.HeaderContentType, echo.MIMEOctetStream)
	h.Set("Trailer", wire.BackupSumTrailer)
	sum, err := part.Send(ctx, c.Response())
	switch {
	case err == nil:
		h.Set(wire.BackupSumTrailer, sum)
		return nil
	case ctx.Err() != nil:
		return errors.Join(problem.New(problem.Cancelled, "the client went away"), err)
	}
	return err
}
