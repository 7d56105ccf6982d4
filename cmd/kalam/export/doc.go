// Package export writes the result of a query in the file formats of kalam export. The server
// produces most of them; Arrow files and xlsx workbooks are converted from an Arrow stream here.
package export
