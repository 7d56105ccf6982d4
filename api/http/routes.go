package http

import (
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/service/auth"
)

// route is an entry of the route table. Its literals are unkeyed, so that no field can be omitted.
type route struct {
	method  string
	path    string          // in echo's syntax; also the metrics label
	access  identity.Access // the access that the caller needs
	handler echo.HandlerFunc
	// parameters lists the accepted query parameters. Routes under /v1/ reject all others.
	parameters []string
}

// rowsPrefix is the path prefix of short, frequent requests. Their responses are never streamed.
const rowsPrefix = "/v1/tables/"

// The routes for row writes and key reads. Metrics use the same labels for these requests on a
// WebSocket.
const (
	rowsRoute = rowsPrefix + ":namespace/:table/rows"
	rowRoute  = rowsRoute + "/*"
)

// routes lists every route of the server. A new route must also be described in openapi.json, which
// a test enforces.
func (s *Server) routes() []route {
	return slices.Concat(s.ownRoutes(), s.schemaRoutes(), s.icebergRoutes())
}

func (s *Server) ownRoutes() []route {
	live := append(membersOf(reflect.TypeFor[wire.SubscribeRequest]()), auth.TicketParameter)
	running := &runningRequests{scope: func(c *identity.Caller, key, sql string) string {
		return s.engine.Policies().KeyScope(c, key, sql)
	}}
	return []route{
		{http.MethodGet, "/", identity.Public, s.home, nil},
		{http.MethodGet, "/openapi.json", identity.Public, s.openAPI, nil},
		{http.MethodGet, "/health", identity.Public, s.health, []string{"origin"}},
		{http.MethodHead, "/health", identity.Public, s.health, nil}, // used by load balancers
		{http.MethodGet, "/ready", identity.Public, s.ready, nil},
		{http.MethodHead, "/ready", identity.Public, s.ready, nil},
		{http.MethodGet, "/metrics", identity.Monitor, s.showMetrics(), nil},

		{http.MethodPost, "/v1/sql", identity.Connect, running.track(s.inSlot(s.sql)), nil},
		{http.MethodGet, "/v1/sql/running", identity.Connect, running.answer, []string{"key"}},
		{http.MethodDelete, "/v1/sessions/:id", identity.Connect, s.closeSession, nil},
		{http.MethodPost, "/v1/writes", identity.Connect, running.track(s.postWrites), nil},
		{http.MethodPost, rowsRoute, identity.Write, s.inSlot(s.postRows), rowParameters},
		{http.MethodPost, "/v1/files/read", identity.Create, s.previewFile, previewParameters},
		{http.MethodGet, rowRoute, identity.Select, s.getRowWithColumns, []string{"at_least", "base64", "columns"}},
		{http.MethodGet, "/v1/subscribe", identity.Subscribe, s.subscribe, live},
		{http.MethodPost, "/v1/subscribe", identity.Subscribe, s.subscribe, nil},
		{http.MethodPost, "/v1/subscriptions/:name/ack", identity.Subscribe, s.acknowledge, nil},
		{http.MethodPost, "/v1/subscriptions/:id/renew", identity.Subscribe, s.renewStream, nil},
		{http.MethodGet, "/v1/ws", identity.Connect, s.webSocket, []string{auth.TicketParameter}},

		{http.MethodGet, "/v1/auth/me", identity.Connect, s.me, nil},
		{http.MethodPost, "/v1/auth/token", identity.Impersonate, s.mintToken, nil},
		{http.MethodPost, "/v1/auth/ticket", identity.Connect, s.makeTicket, nil},
		{http.MethodPost, setupPath, identity.Public, s.setUp, nil},
		{http.MethodPost, signUpPath, identity.Public, s.signUp, nil},
		{http.MethodPost, signInPath, identity.Public, s.signIn, nil},
		{http.MethodPost, refreshPath, identity.Public, s.refreshSession, nil},
		{http.MethodPost, signOutPath, identity.Public, s.signOut, nil},
		{http.MethodPost, passwordPath, identity.Public, s.changePassword, nil},

		{http.MethodPost, "/v1/cluster/verify", identity.Admin, s.withLatestRights(identity.Admin, s.compareReplicas), nil},
		{http.MethodGet, "/v1/cluster", identity.Monitor | identity.Admin, s.clusterStatus, nil},
		{http.MethodPost, "/v1/cluster/:change", identity.Admin, s.withLatestRights(identity.Admin, s.changeCluster), nil},
		{http.MethodPost, "/v1/backup", identity.Admin, s.beginBackup, []string{"stale"}},
		{http.MethodGet, "/v1/backup/:id", identity.Admin, s.describeBackup, nil},
		{http.MethodDelete, "/v1/backup/:id", identity.Admin, s.endBackup, nil},
		{http.MethodGet, "/v1/backup/:id/*", identity.Admin, s.backupPart, nil},
	}
}

// schemaRoutes lists the routes of the schema registry, which uses Confluent's paths and responses.
func (s *Server) schemaRoutes() []route {
	const at, subject, id = schemaregistry.Prefix, "/subjects/:subject", "/schemas/ids/:id"
	// If the subject belongs to a table, the caller needs the access on that table.
	const read, write, own = identity.Connect, identity.Produce | identity.Insert | identity.Create, identity.Own
	part, deleted := []string{"offset", "limit"}, []string{"deleted", "offset", "limit"}
	check := []string{"normalize", "verbose"}
	r := s.schemas
	routes := []route{
		{http.MethodGet, at + "/", read, r.Root, nil},
		{http.MethodGet, at + "/contexts", read, r.Contexts, nil},
		{http.MethodGet, at + "/subjects", read, r.Subjects, []string{"subjectPrefix", "deleted", "deletedOnly", "offset", "limit"}},
		{http.MethodPost, at + subject, read, r.Lookup, []string{"normalize", "deleted", "format"}},
		{http.MethodDelete, at + subject, own, r.DeleteSubject, []string{"permanent"}},
		{http.MethodGet, at + subject + "/versions", read, r.Versions, []string{"deleted", "deletedOnly", "offset", "limit"}},
		{http.MethodPost, at + subject + "/versions", write, r.Register, []string{"normalize"}},
		{http.MethodGet, at + subject + "/versions/:version", read, r.Version, []string{"deleted", "format"}},
		{http.MethodDelete, at + subject + "/versions/:version", own, r.DeleteVersion, []string{"permanent"}},
		{http.MethodGet, at + subject + "/versions/:version/schema", read, r.VersionText, []string{"deleted", "format"}},
		{http.MethodGet, at + subject + "/versions/:version/referencedby", read, r.ReferencedBy, part},

		{http.MethodGet, at + "/schemas", read, r.Schemas, []string{"subjectPrefix", "deleted", "latestOnly", "offset", "limit"}},
		{http.MethodGet, at + "/schemas/types", read, r.Types, nil},
		{http.MethodGet, at + id, read, r.ByID, []string{"format", "fetchMaxId"}},
		{http.MethodGet, at + id + "/schema", read, r.TextByID, []string{"format"}},
		{http.MethodGet, at + id + "/subjects", read, r.SubjectsOfID, deleted},
		{http.MethodGet, at + id + "/versions", read, r.VersionsOfID, deleted},
		{http.MethodGet, at + "/schemas/guids/:guid", read, r.ByGUID, []string{"format"}},

		{http.MethodPost, at + "/compatibility" + subject + "/versions", read, r.Check, check},
		{http.MethodPost, at + "/compatibility" + subject + "/versions/:version", read, r.Check, check},
		{http.MethodGet, at + "/config", read, r.Config, nil},
		{http.MethodPut, at + "/config", identity.Admin, r.SetConfig, nil},
		{http.MethodDelete, at + "/config", identity.Admin, r.DeleteConfig, nil},
		{http.MethodGet, at + "/config/:subject", read, r.Config, []string{"defaultToGlobal"}},
		{http.MethodPut, at + "/config/:subject", own, r.SetConfig, nil},
		{http.MethodDelete, at + "/config/:subject", own, r.DeleteConfig, nil},
		{http.MethodGet, at + "/mode", read, r.Mode, nil},
		{http.MethodPut, at + "/mode", identity.Admin, r.SetMode, nil},
		{http.MethodDelete, at + "/mode", identity.Admin, r.DeleteMode, nil},
		{http.MethodGet, at + "/mode/:subject", read, r.Mode, []string{"defaultToGlobal"}},
		{http.MethodPut, at + "/mode/:subject", own, r.SetMode, nil},
		{http.MethodDelete, at + "/mode/:subject", own, r.DeleteMode, nil},
	}
	for i, entry := range routes {
		if entry.access != read {
			routes[i].handler = s.withLatestRights(entry.access, entry.handler)
		}
	}
	return routes
}

// icebergRoutes lists the routes of the Iceberg REST catalog and of its files.
func (s *Server) icebergRoutes() []route {
	const namespace, file = iceberg.Prefix + "/namespaces/:namespace", iceberg.FilesPrefix + "/:id/*"
	r := s.iceberg
	send := func(c echo.Context) error { return r.File(c, deadlineWriter{c.Response(), s.limits.ClientTimeout}) }
	routes := []route{
		{http.MethodGet, iceberg.Prefix + "/config", identity.Connect, r.Config, nil},
		{http.MethodGet, iceberg.Prefix + "/namespaces", identity.Connect, r.Namespaces, []string{"parent"}},
		{http.MethodGet, namespace, identity.Connect, r.Namespace, nil},
		{http.MethodHead, namespace, identity.Connect, r.Namespace, nil},
		{http.MethodGet, namespace + "/tables", identity.Connect, r.Tables, nil},
		{http.MethodGet, namespace + "/tables/:table", identity.Select, r.Table, nil},
		{http.MethodHead, namespace + "/tables/:table", identity.Select, r.Table, nil},
		{http.MethodGet, file, identity.Select, send, nil},
		{http.MethodHead, file, identity.Select, send, nil},
	}
	for i, entry := range routes {
		if routes[i].handler = s.withLatestRights(entry.access, entry.handler); r == nil {
			routes[i].handler = echo.NotFoundHandler
		}
	}
	return routes
}

// router returns the handler for all routes. It checks each route's access before the route's
// handler runs.
func (s *Server) router() *echo.Echo {
	e := echo.New()
	e.HideBanner, e.HidePort = true, true
	e.HTTPErrorHandler = s.errorHandler
	e.Pre(s.observe)
	for _, r := range s.routes() {
		handler := r.handler
		if strings.HasPrefix(r.path, "/v1/") {
			handler = withKnownParameters(r.parameters, handler)
		}
		if handler = requires(r.access, handler); r.path == rowsRoute {
			handler = s.withAlreadyAppliedCheck(handler)
		}
		e.Add(r.method, r.path, unescaped(handler))
	}
	return e
}

// requires rejects requests whose caller lacks the access.
func requires(a identity.Access, next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if err := identity.Require(c.Request().Context(), a); err != nil {
			return err
		}
		return next(c)
	}
}

// unescaped decodes the parameters of a request's path. The router matches the escaped path if that
// differs from Go's own escaping, and then leaves the parameters escaped.
func unescaped(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if c.Request().URL.RawPath == "" {
			return next(c)
		}
		values := c.ParamValues()
		for i, escaped := range values {
			var err error
			if values[i], err = url.PathUnescape(escaped); err != nil {
				return problem.New(problem.BadRequest, "the path has an invalid escape").Because(err)
			}
		}
		c.SetParamValues(values...)
		return next(c)
	}
}
