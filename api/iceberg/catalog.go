// Package iceberg serves a read-only Apache Iceberg REST catalog, and the files of its tables to S3
// clients. Package http routes and authenticates the requests, and flusher/lake provides the content.
//
// Files cannot be filtered, so a table is available only to callers who may read all of its rows and
// columns. Every request for a file checks this again.
package iceberg

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/service/auth"
)

// The paths of the catalog and of the files.
const (
	Prefix      = "/iceberg/v1"
	FilesPrefix = lake.Root
)

// Catalog handles the requests. All fields are required. It is safe for concurrent use.
type Catalog struct {
	Log       *log.Log
	State     *materializer.Materializer
	Writer    *materializer.Writer
	Auth      *auth.Service
	Publisher *lake.Publisher
	// Flush and Compact are Flush and CompactForReader of the leader's flusher.Flusher.
	Flush    func(context.Context, *catalog.Table) (string, error)
	Compact  func(context.Context, *catalog.Table) (string, error)
	TokenAge time.Duration // of the credentials for files
}

// Config serves GET /config. The list of endpoints tells clients that the catalog is read-only.
func (*Catalog) Config(c echo.Context) error {
	const all = " /v1/{prefix}/namespaces"
	const one, table = all + "/{namespace}", all + "/{namespace}/tables/{table}"
	return c.JSON(http.StatusOK, echo.Map{
		"defaults": echo.Map{}, "overrides": echo.Map{},
		"endpoints": []string{"GET" + all, "GET" + one, "HEAD" + one, "GET" + one + "/tables", "GET" + table, "HEAD" + table},
	})
}

// Namespaces serves GET /namespaces. Schemas are not nested.
func (s *Catalog) Namespaces(c echo.Context) error {
	a, names := s.accessOf(c), [][]string{}
	if parent := c.QueryParam("parent"); parent == "" {
		for _, name := range a.catalog.Namespaces() {
			if a.checkNamespace(name) == nil {
				names = append(names, []string{name})
			}
		}
	} else if err := a.checkNamespace(parent); err != nil {
		return err
	}
	return c.JSON(http.StatusOK, echo.Map{"namespaces": names})
}

// Namespace serves GET and HEAD /namespaces/{namespace}.
func (s *Catalog) Namespace(c echo.Context) error {
	name := c.Param("namespace")
	if err := s.accessOf(c).checkNamespace(name); err != nil {
		return err
	}
	if c.Request().Method == http.MethodHead {
		return c.NoContent(http.StatusNoContent)
	}
	return c.JSON(http.StatusOK, echo.Map{"namespace": []string{name}, "properties": echo.Map{}})
}

// Tables serves GET /namespaces/{namespace}/tables. It lists the tables that the caller can load.
func (s *Catalog) Tables(c echo.Context) error {
	a, name, tables := s.accessOf(c), c.Param("namespace"), []echo.Map{}
	if err := a.checkNamespace(name); err != nil {
		return err
	}
	for _, t := range a.catalog.Tables() {
		if t.Namespace == name && a.checkTable(t) == nil {
			tables = append(tables, echo.Map{"namespace": []string{name}, "name": t.Name})
		}
	}
	return c.JSON(http.StatusOK, echo.Map{"identifiers": tables})
}

// timeHeader selects the Iceberg type of TIME columns.
const timeHeader = "Kalam-Time-Type"

// Table serves GET and HEAD /namespaces/{namespace}/tables/{table}. The snapshot includes every flush
// that has completed on any node.
func (s *Catalog) Table(c echo.Context) error {
	r := c.Request()
	catchUp := s.Log.NewCatchUp()
	catchUp.Limit(groupscope.OfName(s.State, c.Param("namespace"), c.Param("table")))
	if err := catchUp.Wait(r.Context()); err != nil {
		return err
	}
	a := s.accessOf(c)
	t, err := a.table(c.Param("namespace"), c.Param("table"))
	if err != nil {
		return err
	}
	if r.Method == http.MethodHead {
		return c.NoContent(http.StatusNoContent)
	}
	timeType := r.Header.Get(timeHeader)
	if timeType != "" && timeType != "long" {
		return problem.New(problem.BadRequest, `the header %s must be "long"`, timeHeader)
	}
	metadata, err := s.load(r.Context(), t)
	if err != nil {
		return err
	}
	if timeType != "" {
		metadata.PresentTimeAsLong()
	}
	token, err := s.Auth.FileToken(r, &a.caller, lake.Folder(t.ID), s.TokenAge)
	if err != nil {
		return err
	}
	endpoint := remote.Scheme(r) + "://" + remote.Host(r) + "/" // ClickHouse needs the slash
	const region = "us-east-1"                                  // clients would otherwise look one up
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	config := echo.Map{
		"s3.endpoint": endpoint, "s3.path-style-access": "true", "s3.region": region, "client.region": region,
		"s3.access-key-id": "kalam", "s3.secret-access-key": "unused", "s3.session-token": token,
	}
	// Without a prefix, DuckDB confuses the credentials of tables with equal names in two catalogs.
	credentials := []echo.Map{{"prefix": metadata.Prefix(), "config": config}}
	return c.JSON(http.StatusOK, echo.Map{
		"metadata-location": metadata.Location, "metadata": metadata, "config": config, "storage-credentials": credentials,
	})
}

// A request waits for a job with pauses that double up to lastPause, 13 seconds in total.
const (
	firstPause = 50 * time.Millisecond
	lastPause  = 128 * firstPause
)

// load publishes t. If its files must be rewritten first, it requests that job and waits for a while.
func (s *Catalog) load(ctx context.Context, t *catalog.Table) (*lake.Metadata, error) {
	if err := s.Writer.Require(ctx, feature.Lake, "the Iceberg catalog"); err != nil {
		return nil, err
	}
	if err := s.flushForFirstLoad(ctx, t); err != nil {
		return nil, err
	}
	t = s.State.Catalog().TableByID(t.ID)
	for pause := firstPause; t != nil; pause *= 2 {
		metadata, err := s.Publisher.Load(ctx, t)
		if !errors.Is(err, lake.ErrNeedsCompaction) {
			return metadata, err
		}
		job, err := s.Compact(ctx, t)
		if err != nil {
			return nil, err
		}
		if pause > lastPause || !clock.Sleep(ctx, pause) {
			return nil, problem.New(problem.NotReady, "the data files of %s are being rewritten for its current columns", t.QualifiedName()).
				WithHint("try again when %s has completed", cmp.Or(job, "the job"))
		}
		t = s.State.Catalog().TableByID(t.ID)
	}
	return nil, problem.New(problem.UnknownTable, "the table was dropped")
}

// flushForFirstLoad flushes a table that has no snapshot, so that a new or rebuilt table is published
// with all of its rows. If that fails or takes too long, an earlier flush will do.
func (s *Catalog) flushForFirstLoad(ctx context.Context, t *catalog.Table) error {
	if published, err := s.Publisher.HasSnapshot(t); published || err != nil {
		return err
	}
	ends := map[log.PartitionID]log.Offset{}
	for id := range log.PartitionID(t.Partitions) {
		ends[id] = s.Log.End(log.Partition{Table: t.ID, ID: id})
	}
	for pause := firstPause; ; pause *= 2 {
		some, all, err := s.flushedUpTo(t, ends)
		if all || err != nil {
			return err
		}
		job, err := s.Flush(ctx, t) // the active job, if any, which may have started too early
		if err == nil && (pause > lastPause || !clock.Sleep(ctx, pause)) {
			err = problem.New(problem.NotReady, "%s is being flushed for the first time", t.QualifiedName()).
				WithHint("try again when %s has completed", job)
		}
		if err == nil {
			continue
		}
		if some {
			return context.Cause(ctx)
		}
		return err
	}
}

// flushedUpTo reports whether any changes of t are flushed, and whether all before ends are.
func (s *Catalog) flushedUpTo(t *catalog.Table, ends map[log.PartitionID]log.Offset) (some, all bool, err error) {
	v, err := s.State.View()
	if err != nil {
		return false, false, fmt.Errorf("open view: %w", err)
	}
	defer v.Close()
	if v.Catalog().TableByID(t.ID) == nil {
		return false, false, problem.New(problem.UnknownTable, "the table was dropped")
	}
	flushed, err := manifest.Ends(v, t)
	some, all = coverage(t, flushed, ends)
	return some, all, err
}

// coverage is flushedUpTo for the given flushed offsets.
func coverage(t *catalog.Table, flushed, ends map[log.PartitionID]log.Offset) (some, all bool) {
	all = true
	for id, end := range ends {
		some, all = some || flushed[id] > t.FirstOffset, all && flushed[id] >= end
	}
	return some, all
}

// File serves GET and HEAD /{id}/{name}, which are S3's GetObject and HeadObject. It writes to w.
func (s *Catalog) File(c echo.Context, w http.ResponseWriter) error {
	ctx, a, name := c.Request().Context(), s.accessOf(c), c.Param("*")
	id, err := strconv.ParseUint(c.Param("id"), 10, 32)
	if err != nil {
		return echo.ErrNotFound
	}
	t := a.catalog.TableByID(log.TableID(id))
	if t == nil || a.checkTable(t) != nil { // the error must not reveal the name of the table
		return problem.New(problem.Forbidden, "permission denied for the files of table %d", id).Because(authorize.ErrDenied)
	}
	file, err := s.Publisher.Open(ctx, t, name)
	group := log.CatalogGroup.With(s.Log.GroupOf(log.Partition{Table: t.ID}))
	if problem.Is(err, problem.NotFound) && s.Log.CatchUpWith(ctx, group) == nil { // another node may just have published it
		if later := s.State.Catalog().TableByID(t.ID); later != nil {
			file, err = s.Publisher.Open(ctx, later, name)
		}
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if err := probe(c.Request(), file); err != nil {
		return err
	}
	h := w.Header()
	h.Set(echo.HeaderContentType, echo.MIMEOctetStream)
	h.Set(echo.HeaderCacheControl, "no-store")
	h.Set("ETag", fmt.Sprintf(`"%.16x-1"`, sha256.Sum256([]byte(name)))) // with a suffix, clients do not take it for an MD5
	http.ServeContent(w, c.Request(), "", time.UnixMicro(t.Created), io.NewSectionReader(file, 0, file.Size()))
	return nil
}

// probe reads the first byte that a GET request asks for. A remote file is read on demand, and a failure
// after the start of the response can only cut it short.
func probe(r *http.Request, file objstore.Reader) error {
	first, _, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Range"), "bytes="), "-")
	offset, err := strconv.ParseInt(first, 10, 64)
	if err != nil && r.Header.Get("Range") != "" { // a suffix
		offset = file.Size() - 1
	}
	if r.Method != http.MethodGet || offset < 0 || offset >= file.Size() {
		return nil
	}
	_, err = file.ReadAt(make([]byte, 1), offset)
	return err
}
