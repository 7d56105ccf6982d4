package http

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/format/charset"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// slowBody is how long reading a body may take before the caller is checked again. Without the
// check, a client could hold a request open and choose its content after the token has expired.
const slowBody = time.Second

// readJSON decodes a body of at most limit bytes into v. shape is an example of a valid body for
// error hints.
func (s *Server) readJSON(c echo.Context, limit int64, v any, shape string) error {
	began := s.clock.Now()
	raw, err := s.readBody(c, limit)
	if err == nil && s.clock.Now().Sub(began) > slowBody {
		err = s.checkCallerAgain(c.Request().Context())
	}
	if err != nil {
		return err
	}
	return parseJSON(raw, v, "body", shape)
}

// parseJSON decodes one JSON object into v. what names raw in error messages. An unknown member is
// rejected, because the client expects it to have an effect.
func parseJSON(raw []byte, v any, what, shape string) error {
	if err := charset.CheckUTF8(raw); err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	switch {
	case err == nil:
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return problem.New(problem.BadJSON, "the %s ends before its JSON object does", what).WithHint("send %s", shape)
	default:
		if p := unknownMember(err, v); p != nil {
			return p
		}
		return problem.New(problem.BadJSON, "the %s is not the JSON object that is due here: %s", what, describeJSONError(raw, err)).WithHint("send %s", shape).Because(err)
	}
	if rest := bytes.TrimSpace(raw[d.InputOffset():]); len(rest) > 0 {
		return problem.New(problem.BadJSON, "more follows after the JSON object, at byte %d", d.InputOffset()+1)
	}
	return nil
}

// describeJSONError describes an error of json.Decoder in terms of raw rather than of Go types.
func describeJSONError(raw []byte, err error) string {
	var syntax *json.SyntaxError
	var wrong *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		if habit := jsontext.Habit(raw, int(syntax.Offset)-1); habit != "" {
			return fmt.Sprintf("%s, at byte %d", habit, syntax.Offset)
		}
		return fmt.Sprintf("%s at byte %d", syntax.Error(), syntax.Offset)
	case errors.As(err, &wrong) && wrong.Field == "":
		return "it is a " + wrong.Value
	case errors.As(err, &wrong):
		return fmt.Sprintf("%s is a %s", wrong.Field, wrong.Value)
	default:
		return err.Error()
	}
}
