// Package export writes the result of a query in the file formats of kalam export. The server
// produces most formats. This package creates Arrow files and xlsx workbooks from an Arrow stream.
package export
