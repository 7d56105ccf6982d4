package iceberg

import (
	"cmp"
	"encoding/xml"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
)

// Serves reports whether a URL path belongs to the catalog or its files.
func Serves(path string) bool {
	return strings.HasPrefix(path, Prefix+"/") || strings.HasPrefix(path, FilesPrefix+"/")
}

// Refuse sends an error in the format of the REST catalog or, for a file, of S3.
func Refuse(c echo.Context, status int, e *wire.Error) error {
	message := e.Message
	if status == http.StatusMethodNotAllowed {
		message = "Kalam's Iceberg tables are read-only"
	} else if e.Hint != "" {
		message += ": " + e.Hint
	}
	if strings.HasPrefix(c.Request().URL.Path, FilesPrefix) {
		return refuseFile(c, status, message)
	}
	kind := map[problem.Code]string{
		problem.UnknownNamespace: "NoSuchNamespace", problem.UnknownTable: "NoSuchTable", problem.Unauthorized: "NotAuthorized",
	}[problem.Code(e.Code)]
	kind = cmp.Or(kind, strings.ReplaceAll(http.StatusText(status), " ", "")) + "Exception"
	return c.JSON(status, echo.Map{"error": echo.Map{"message": message, "type": kind, "code": status}})
}

type s3Error struct {
	XMLName       xml.Name `xml:"Error"`
	Code, Message string
}

func refuseFile(c echo.Context, status int, message string) error {
	code := "InternalError"
	switch status {
	case http.StatusUnauthorized:
		status, code = http.StatusForbidden, "InvalidToken"
	case http.StatusForbidden:
		code = "AccessDenied"
	case http.StatusNotFound:
		code = "NoSuchKey"
	case http.StatusMethodNotAllowed:
		code = "MethodNotAllowed"
	case http.StatusTooManyRequests, http.StatusServiceUnavailable: // clients retry this one
		status, code = http.StatusServiceUnavailable, "SlowDown"
	}
	return c.XML(status, s3Error{Code: code, Message: message})
}
