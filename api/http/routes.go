package http

import (
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"kalamlog.dev/kalam/api/http/account"
	"kalamlog.dev/kalam/api/http/admin"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/rowapi"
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

// routes lists every route of the server. A new route must also be described in openapi.json, which
// a test enforces.
func (s *Server) routes() []route {
	return slices.Concat(s.ownRoutes(), s.adminRoutes(), s.schemaRoutes(), s.icebergRoutes())
}

func (s *Server) ownRoutes() []route {
	o := &s.options
	accounts := &account.Handler{Auth: o.Auth, Audit: o.Audit, Materializer: o.Materializer, Reader: s.reader, PostgresPort: o.PostgresPort}
	scrape := promhttp.HandlerFor(o.Gatherer, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: 8})
	liveParameters := append(request.MembersOf(reflect.TypeFor[wire.SubscribeRequest]()), auth.TicketParameter)
	running := &runningRequests{scope: func(c *identity.Caller, key, sql string) string {
		return s.options.Engine.Policies().KeyScope(c, key, sql)
	}}
	return []route{
		{http.MethodGet, "/", identity.Public, s.home, nil},
		{http.MethodGet, "/openapi.json", identity.Public, s.openAPI, nil},
		{http.MethodGet, "/health", identity.Public, s.health, []string{"origin"}},
		{http.MethodHead, "/health", identity.Public, s.health, nil}, // used by load balancers
		{http.MethodGet, "/ready", identity.Public, s.ready, nil},
		{http.MethodHead, "/ready", identity.Public, s.ready, nil},
		{http.MethodGet, "/metrics", identity.Monitor, echo.WrapHandler(scrape), nil},

		{http.MethodPost, "/v1/sql", identity.Connect, running.track(s.inSlot(s.sql.Run)), nil},
		{http.MethodGet, "/v1/sql/running", identity.Connect, running.answer, []string{"key"}},
		{http.MethodDelete, "/v1/sessions/:id", identity.Connect, s.sql.CloseSession, nil},
		{http.MethodPost, "/v1/writes", identity.Connect, running.track(s.sockets.PostWrites), nil},
		{http.MethodPost, rowapi.WriteRoute, identity.Write, s.inSlot(s.rows.Post), rowapi.WriteParameters},
		{http.MethodPost, "/v1/files/read", identity.Create, s.rows.PreviewFile, rowapi.PreviewParameters},
		{http.MethodGet, rowapi.ReadRoute, identity.Select, s.rows.Get, []string{"at_least", "base64", "columns"}},
		{http.MethodGet, "/v1/subscribe", identity.Subscribe, s.guard.opening(s.live.Subscribe), liveParameters},
		{http.MethodPost, "/v1/subscribe", identity.Subscribe, s.guard.opening(s.live.Subscribe), nil},
		{http.MethodPost, "/v1/subscriptions/:name/ack", identity.Subscribe, s.live.Acknowledge, nil},
		{http.MethodPost, "/v1/subscriptions/:id/renew", identity.Subscribe, s.live.Renew, nil},
		{http.MethodGet, "/v1/ws", identity.Connect, s.guard.opening(s.sockets.Serve), []string{auth.TicketParameter}},

		{http.MethodGet, "/v1/auth/me", identity.Connect, accounts.Me, nil},
		{http.MethodPost, "/v1/auth/token", identity.Impersonate, accounts.MintToken, nil},
		{http.MethodPost, "/v1/auth/ticket", identity.Connect, accounts.MakeTicket, nil},
		{http.MethodPost, "/v1/auth/setup", identity.Public, accounts.SetUp, nil},
		{http.MethodPost, "/v1/auth/signup", identity.Public, accounts.SignUp, nil},
		{http.MethodPost, "/v1/auth/signin", identity.Public, accounts.SignIn, nil},
		{http.MethodPost, "/v1/auth/refresh", identity.Public, accounts.Refresh, nil},
		{http.MethodPost, "/v1/auth/signout", identity.Public, accounts.SignOut, nil},
		{http.MethodPost, "/v1/auth/password", identity.Public, accounts.ChangePassword, nil},
	}
}

func (s *Server) adminRoutes() []route {
	const noCluster, noBackups = "this server is no member of a cluster", "this server makes no backups"
	o := &s.options
	a := &admin.Handler{Cluster: o.Cluster, Comparer: o.Comparer, Backups: o.Backups, Audit: o.Audit, Reader: s.reader}
	return []route{
		{http.MethodPost, "/v1/cluster/verify", identity.Admin, s.reader.WithLatestRights(identity.Admin, optional(o.Comparer, noCluster, a.CompareReplicas)), nil},
		{http.MethodGet, "/v1/cluster", identity.Monitor | identity.Admin, optional(o.Cluster, noCluster, a.ClusterStatus), nil},
		{http.MethodPost, "/v1/cluster/:change", identity.Admin, s.reader.WithLatestRights(identity.Admin, optional(o.Cluster, noCluster, a.ChangeCluster)), nil},
		{http.MethodPost, "/v1/backup", identity.Admin, optional(o.Backups, noBackups, a.BeginBackup), []string{"stale"}},
		{http.MethodGet, "/v1/backup/:id", identity.Admin, optional(o.Backups, noBackups, a.DescribeBackup), nil},
		{http.MethodDelete, "/v1/backup/:id", identity.Admin, optional(o.Backups, noBackups, a.EndBackup), nil},
		{http.MethodGet, "/v1/backup/:id/*", identity.Admin, optional(o.Backups, noBackups, a.SendBackupPart), nil},
	}
}

// optional returns handler, or one that responds with the message missing if component is nil.
func optional(component any, missing string, handler echo.HandlerFunc) echo.HandlerFunc {
	if component != nil {
		return handler
	}
	return func(echo.Context) error { return problem.New(problem.NotFound, "%s", missing) }
}

// schemaRoutes lists the routes of the schema registry, which uses Confluent's paths and responses.
func (s *Server) schemaRoutes() []route {
	const at, subject, id = schemaregistry.Prefix, "/subjects/:subject", "/schemas/ids/:id"
	// If the subject belongs to a table, the caller needs the access on that table.
	const read, write, own = identity.Connect, identity.Produce | identity.Insert | identity.Create, identity.Own
	part, deleted := []string{"offset", "limit"}, []string{"deleted", "offset", "limit"}
	check := []string{"normalize", "verbose"}
	r := s.options.Schemas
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
			routes[i].handler = s.reader.WithLatestRights(entry.access, entry.handler)
		}
	}
	return routes
}

// icebergRoutes lists the routes of the Iceberg REST catalog and of its files.
func (s *Server) icebergRoutes() []route {
	const namespace, file = iceberg.Prefix + "/namespaces/:namespace", iceberg.FilesPrefix + "/:id/*"
	r := s.options.Iceberg
	send := func(c echo.Context) error { return r.File(c, response.WithTimeout(c, s.options.Limits.ClientTimeout)) }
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
		routes[i].handler = s.reader.WithLatestRights(entry.access, entry.handler)
		if r == nil {
			routes[i].handler = echo.NotFoundHandler
		}
	}
	return routes
}

// addRoutes registers all routes. Each route's access is checked before its handler runs.
func (s *Server) addRoutes() {
	e := s.echo
	e.HideBanner, e.HidePort = true, true
	e.HTTPErrorHandler = s.errorHandler
	e.Pre(s.observe)
	for _, r := range s.routes() {
		handler := r.handler
		if strings.HasPrefix(r.path, "/v1/") {
			handler = request.WithKnownParameters(r.parameters, handler)
		}
		handler = request.Requires(r.access, handler)
		if r.path == rowapi.WriteRoute {
			handler = s.rows.WithAlreadyAppliedCheck(handler)
		}
		e.Add(r.method, r.path, unescaped(s.withForwarding(&r, handler)))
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
