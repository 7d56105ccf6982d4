package iceberg

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
)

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
	if problem.Is(err, problem.NotFound) && s.Log.NewCatchUp().Wait(ctx) == nil { // another node may just have published it
		if later := s.State.Catalog().TableByID(t.ID); later != nil {
			file, err = s.Publisher.Open(ctx, later, name)
		}
	}
	if err != nil {
		return err
	}
	defer file.Close()
	h := w.Header()
	h.Set(echo.HeaderContentType, echo.MIMEOctetStream)
	h.Set(echo.HeaderCacheControl, "no-store")
	h.Set("ETag", fmt.Sprintf(`"%.16x-1"`, sha256.Sum256([]byte(name)))) // with a suffix, clients do not take it for an MD5
	http.ServeContent(w, c.Request(), "", time.UnixMicro(t.Created), io.NewSectionReader(file, 0, file.Size()))
	return nil
}
