package rowapi

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/fileprogram"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/internal/problem"
)

// PreviewParameters are the query parameters of POST /v1/files/read.
var PreviewParameters = []string{
	"name", "limit", "format", "encoding", "sheet", "skip", "all_lines", "type.",
	"separator", "quote", "spaces", "header", "null", "decimal", "dates", "rows",
}

// maxPreviewQuery keeps the query string within the size of an environment variable.
const maxPreviewQuery = 64 << 10

// PreviewFile returns the table that kalam load would create from the body. It stores nothing.
func (s *Handler) PreviewFile(c echo.Context) error {
	r, query := c.Request(), c.QueryParams().Encode()
	if len(s.Files.Command) == 0 {
		return problem.New(problem.Unsupported, "this server has no program that reads files").WithHint("use kalam load, or set Options.FileCommand")
	}
	if len(query) > maxPreviewQuery {
		return problem.New(problem.BadRequest, "the query parameters exceed %d bytes", maxPreviewQuery)
	}
	body, done, err := s.Reader.BinaryBody(c, s.Reader.BodyLimit(c.Request().Context(), s.MaxBody))
	if err != nil {
		return err
	}
	defer done()
	in := &recordingReader{Reader: body}
	file, err := s.Files.Read(r.Context(), fileprogram.DetectFormat, in, make([]byte, 0, 64<<10), []string{fileprogram.ParametersVariable + "=" + query})
	if err != nil {
		return err
	}
	defer file.Stop()
	description, err := file.Next()
	if failed := in.failure.Load(); failed != nil { // the program has seen only a part of the file
		return *failed
	}
	if err != nil {
		return err
	}
	c.Response().Header().Set(echo.HeaderContentType, echo.MIMEApplicationJSON)
	out := response.WithTimeout(c, s.ClientTimeout) // a stalled client must not keep the slot
	reply := fmt.Appendf(nil, `{"file":%s,"rows":[`, description)
	for separator, more := "", true; more; separator = "," {
		switch row, err := file.Next(); {
		case err == nil:
			reply = append(append(reply, separator...), row...)
		case errors.Is(err, io.EOF):
			reply, more = append(reply, "]}\n"...), false
		default:
			failure, _ := response.Describe(r, err)
			reply, more = fmt.Appendf(reply, `],"error":%s}`, response.Encode(failure)), false
		}
		if len(reply) >= 64<<10 || !more {
			_, err := out.Write(reply)
			reply, more = reply[:0], more && err == nil
		}
	}
	return nil
}

// recordingReader makes the failure of a read visible to another goroutine.
type recordingReader struct {
	io.Reader
	failure atomic.Pointer[error]
}

// Read implements io.Reader.
func (r *recordingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.failure.Store(&err)
	}
	return n, err
}
