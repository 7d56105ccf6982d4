// Package response writes responses and errors in their wire format. A failed write means that the
// client has disconnected, so it is only logged.
package response

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// JSON writes v as the JSON response body.
func JSON(c echo.Context, status int, v any) error {
	return Encoded(c, status, append(Encode(v), '\n'))
}

// Encode returns a wire type as JSON without HTML escaping. Encoding a wire type cannot fail.
func Encode(v any) []byte {
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic(fmt.Errorf("encode %T: %w", v, err))
	}
	return bytes.TrimSuffix(body.Bytes(), []byte{'\n'})
}

var jsonType = []string{echo.MIMEApplicationJSON}

// Encoded writes an encoded JSON body. It returns nil, as the result of a handler.
func Encoded(c echo.Context, status int, body []byte) error {
	h := c.Response().Header()
	h[echo.HeaderContentType] = jsonType
	if status == http.StatusServiceUnavailable {
		h.Set(echo.HeaderRetryAfter, "1")
	}
	c.Response().WriteHeader(status)
	_, err := c.Response().Write(body)
	LogWriteError(c, err)
	return nil
}

// LogWriteError logs the error of writing to a client, if there is one.
func LogWriteError(c echo.Context, err error) {
	if err != nil {
		request.ContextOf(c.Request().Context()).Logger.Debug("write reply", "error", err)
	}
}

// AppendObject appends a row as a JSON object.
func AppendObject(dst []byte, columns []string, values []datum.Value) []byte {
	dst = append(dst, '{')
	for i, name := range columns {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = jsonscan.AppendString(dst, name)
		dst = append(dst, ':')
		dst = datum.AppendJSON(dst, values[i])
	}
	return append(dst, '}')
}

// AppendAnswer appends a wire.SocketAnswer up to its body.
func AppendAnswer(dst []byte, id string, status int) []byte {
	dst = append(dst, `{"id":`...)
	dst = jsonscan.AppendString(dst, id)
	dst = append(dst, `,"status":`...)
	dst = strconv.AppendInt(dst, int64(status), 10)
	return append(dst, `,"body":`...)
}
