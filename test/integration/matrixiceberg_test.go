package integration

import (
	"net/http"
	"regexp"
	"strings"
)

// icebergReads are the routes that show all rows of a table or none; see testIcebergRows.
func icebergReads() []string {
	const table, file = " /iceberg/v1/namespaces/{namespace}/tables/{table}", " /iceberg/files/{id}/{part}"
	return []string{"get" + table, "head" + table, "get" + file, "head" + file}
}

// refusal returns the code for the status 401 or 403, and otherwise "".
func (m *matrix) refusal(actor, method, path string) string {
	m.t.Helper()
	r, err := http.NewRequestWithContext(m.t.Context(), method, m.url+path, http.NoBody)
	if err != nil {
		m.t.Fatal(err)
	}
	if actor != "anonymous" {
		r.SetBasicAuth(actor, actor)
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	defer reply.Body.Close()
	return map[int]string{http.StatusUnauthorized: "unauthorized", http.StatusForbidden: "forbidden"}[reply.StatusCode]
}

// testIcebergRows checks that exactly the callers who see all rows get a table and its files.
func (m *matrix) testIcebergRows() {
	for table, rows := range theRows() {
		path := "/iceberg/v1/namespaces/" + strings.Replace(table, ".", "/tables/", 1)
		_, loaded := m.send("root", http.MethodGet, path, "")
		file := regexp.MustCompile(`/iceberg/files/[^"]+\.json`).FindString(loaded)
		for actor := range actors() {
			for _, request := range [][2]string{{http.MethodGet, path}, {http.MethodHead, path}, {http.MethodGet, file}, {http.MethodHead, file}} {
				if code := m.refusal(actor, request[0], request[1]); (code == "") != (len(rowsFor(actor, table)) == len(rows)) {
					m.t.Errorf("%s gets %q for %v", actor, code, request)
				}
			}
		}
	}
}
