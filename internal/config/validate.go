package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/net/remote"
)

// Validate returns an error that joins all faults of c: values that are out of range or not among
// the allowed ones, and an address for nodes that other machines could reach without a certificate
// although Server.Insecure is not set.
func (c Config) Validate() error {
	return errors.Join(slices.Concat(c.addresses(), c.Server.clients(), c.TLS.faults(), c.Cluster.faults(), c.Archive.faults(), c.ranges(), c.choices(), c.issuers())...)
}

// Exposed returns the settings whose addresses other machines can reach, each as "name = address".
func (c Config) Exposed() []string {
	var names []string
	peers := c.Cluster.Listen()
	if c.TLS.PeerCert != "" {
		peers = "" // other machines reach it, and only nodes are let in
	}
	for _, a := range []struct{ name, address string }{
		{"server.http", c.Server.HTTP}, {"server.kafka", c.Server.Kafka}, {"server.postgres", c.Server.Postgres}, {"cluster.raft", peers},
	} {
		if a.address != "" && checkAddress(a.address) == nil && !Loopback(a.address) {
			names = append(names, a.name+" = "+a.address)
		}
	}
	return names
}

// Loopback reports whether an address, host:port, can only be reached from this machine. It returns
// false for every host name but localhost, because a name may resolve to another address later.
func Loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

func (c Config) addresses() []error {
	var faults []error
	check := func(name, address string, optional bool) {
		if address == "" && optional {
			return
		}
		if err := checkAddress(address); err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", name, err))
		}
	}
	check("server.http", c.Server.HTTP, false)
	check("server.kafka", c.Server.Kafka, true)
	check("server.postgres", c.Server.Postgres, true)
	check("cluster.raft", c.Cluster.Raft, true)
	check("server.pprof", c.Server.Pprof, true)
	if c.Server.Pprof != "" && !Loopback(c.Server.Pprof) {
		faults = append(faults, fmt.Errorf("server.pprof: %s is not a loopback address: profiles are for this machine alone", c.Server.Pprof))
	}
	if peers := c.Cluster.Listen(); !c.Server.Insecure && c.TLS.PeerCert == "" && peers != "" && checkAddress(peers) == nil && !Loopback(peers) {
		faults = append(faults, fmt.Errorf("cluster.raft = %s: other machines could reach this address, and would be taken for nodes: "+
			"set tls.peer_cert, or listen on 127.0.0.1", peers))
	}
	if a := c.Server.Advertise; a != "" && net.ParseIP(a) == nil && !hostName.MatchString(a) {
		faults = append(faults, fmt.Errorf("server.advertise: %q is not a host: want a name or an IP address, without a port", a))
	}
	if c.Auth.RootPassword != "" && c.Auth.RootPasswordFile != "" {
		faults = append(faults, errors.New("auth.root_password_file: auth.root_password is set too; remove one of them"))
	}
	return faults
}

var hostName = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9_.-]*$`)

// clients returns an error for each site that is not written as browsers send it, in lower case and
// without a path, and for a proxy without an address.
func (s Server) clients() []error {
	var faults []error
	for _, origin := range s.CORSOrigins {
		if http.NewCrossOriginProtection().AddTrustedOrigin(origin) != nil || origin != strings.ToLower(origin) {
			faults = append(faults, fmt.Errorf("server.cors_origins: %q is not a site: want scheme://host or scheme://host:port such as https://app.example", origin))
		}
	}
	if _, err := remote.ParseProxies(s.TrustedProxies); err != nil {
		faults = append(faults, fmt.Errorf("server.trusted_proxies: %w", err))
	}
	if h := remote.Headers(s.ProxyHeaders); h != remote.EitherHeaders && h != remote.XForwarded && h != remote.Forwarded {
		faults = append(faults, fmt.Errorf("server.proxy_headers: %q is neither %q nor %q", h, remote.XForwarded, remote.Forwarded))
	}
	return faults
}

func checkAddress(address string) error {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%q is not an address: want host:port such as 127.0.0.1:2900", address)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return fmt.Errorf("%q has no valid port", address)
	}
	return nil
}

// ranges returns one element for each setting that is a number: an error if the number is too small
// or too large, otherwise nil.
func (c Config) ranges() []error {
	const (
		large = 1 << 40
		most  = 1 << 62
	)
	faults := []error{
		within("sessions.idle_timeout", c.Sessions.IdleTimeout, time.Second, 10*365*24*time.Hour),
		within("sessions.token_lifetime", c.Sessions.TokenLifetime, time.Second, 24*time.Hour),
		within("sessions.address_signups", c.Sessions.AddressSignups, 0, 1e9),
		within("sessions.address_signins", c.Sessions.AddressSignins, 0, 1e9),
		within("cluster.node_id", c.Cluster.NodeID, 1, maxNodeID),
		within("cluster.groups", c.Cluster.Groups, 1, maxGroups),
		within("cluster.replicas", c.Cluster.Replicas, 0, maxNodeID),
		within("cluster.max_feature_version", c.Cluster.MaxFeatureVersion, 0, math.MaxInt32),
		within("session_cache.max_registrations_per_session", c.SessionCache.MaxRegistrationsPerSession, 1, 1e6),
		within("session_cache.ttl_seconds", c.SessionCache.TTLSeconds, 1, 1e9),
		within("kafka.default_partitions", c.Kafka.DefaultPartitions, 1, 10_000),
		within("kafka.max_transaction_timeout", c.Kafka.MaxTransactionTimeout, time.Second, 12*time.Hour),
		within("query_cache.max_plans", c.QueryCache.MaxPlans, 1, 1e7),
		within("sharding.hash_shards", c.Sharding.HashShards, 1, 1024),
		within("compaction.history", time.Duration(limit.Setting(c.Compaction.History)), 0, 100*365*24*time.Hour),
		within("storage.undrop_period", c.Storage.UndropPeriod, 0, 100*365*24*time.Hour),
		within("lake.snapshot_age", c.Lake.SnapshotAge, time.Second, 24*time.Hour),
		within("s3.timeout", c.S3.Timeout, 100*time.Millisecond, time.Hour),
		within("flush.rows", limit.Setting(c.Flush.Rows), 0, large),
		within("flush.interval", time.Duration(limit.Setting(c.Flush.Interval)), 0, most),
		within("retention.age", time.Duration(limit.Setting(c.Retention.Age)), 0, most),
		within("audit.age", time.Duration(limit.Setting(c.Audit.Age)), 0, most),
		within("audit.rows", limit.Setting(c.Audit.Rows), 0, most),
		within("retention.bytes", size.Bytes(limit.Setting(c.Retention.Bytes)), 0, most),
		within("limits.body", c.Limits.Body, 1<<10, 1<<30),
		within("limits.rows_body", c.Limits.RowsBody, 0, most),
		within("limits.row", c.Limits.Row, 1<<10, 8<<20),
		within("limits.in_flight", c.Limits.InFlight, 1, 1e6),
		within("limits.client_timeout", c.Limits.ClientTimeout, time.Millisecond, most),
		within("limits.connections", c.Limits.Connections, 0, 1e7),
		within("limits.user_requests", c.Limits.UserRequests, 0, 1e9),
		within("limits.user_connections", c.Limits.UserConnections, 0, 1e9),
		within("limits.user_live_queries", c.Limits.UserLiveQueries, 0, 1e9),
		within("limits.user_live_cpu", c.Limits.UserLiveCPU, 1, 100),
		within("limits.address_requests", c.Limits.AddressRequests, 0, 1e9),
		within("limits.address_connections", c.Limits.AddressConnections, 0, 1e9),
		within("limits.address_live_queries", c.Limits.AddressLiveQueries, 0, 1e9),
		within("limits.address_total_requests", c.Limits.TotalRequests, 0, 1e9),
		within("limits.address_total_connections", c.Limits.TotalConnections, 0, 1e9),
		within("log.slow_statement", c.Log.SlowStatement, 0, most),
		within("limits.statement", c.Limits.Statement, 0, most),
		within("limits.query_memory", c.Limits.QueryMemory, 64<<20, large),
		within("limits.expression_steps", c.Limits.ExpressionSteps, 1<<16, 1<<34),
		within("limits.query_spill", c.Limits.QuerySpill, 0, most),
		within("limits.query_threads", c.Limits.QueryThreads, 0, 1024),
		within("limits.threads_per_query", c.Limits.ThreadsPerQuery, 0, 1024),
		within("limits.subscriber", c.Limits.Subscriber, 64<<10, 1<<30),
		within("limits.subscribers", c.Limits.Subscribers, 1<<20, large),
		within("limits.live_result", c.Limits.LiveResult, 64<<10, 1<<40),
		within("limits.min_free", c.Limits.MinFree, 96<<20, large),
		within("limits.idempotency_max", c.Limits.IdempotencyMax, 1, 1e9),
		within("limits.idempotency_age", c.Limits.IdempotencyAge, time.Second, most),
		within("storage.cache", c.Storage.Cache, 1<<20, large),
		within("storage.undo_bytes", c.Storage.UndoBytes, 1<<20, large),
		within("storage.segment_bytes", c.Storage.SegmentBytes, 1<<20, 4<<30),
		within("storage.default_partitions", c.Storage.DefaultPartitions, 1, 1024),
		within("storage.small_table_rows", c.Storage.SmallTableRows, 0, 10_000),
		within("server.max_clock_jump", c.Server.MaxClockJump, 0, most),
		within("server.shutdown_timeout", c.Server.ShutdownTimeout, time.Millisecond, most),
	}
	if _, err := c.Storage.BudgetEntries(); err != nil {
		faults = append(faults, err)
	}
	if date := c.Server.ConfirmDate; date != "" {
		if _, err := time.Parse(time.DateOnly, date); err != nil {
			faults = append(faults, fmt.Errorf("server.confirm_date: %q is not a date: want YYYY-MM-DD", date))
		}
	}
	if c.Limits.Memory != 0 {
		faults = append(faults, within("limits.memory", c.Limits.Memory, leastMemory, most))
	}
	if c.Limits.MemoryPerQuery != 0 {
		faults = append(faults, within("limits.memory_per_query", c.Limits.MemoryPerQuery, 16<<20, c.Limits.QueryMemory))
	}
	return faults
}

func within[T int | int64 | size.Bytes | time.Duration](setting string, v, low, high T) error {
	switch {
	case v < low:
		return fmt.Errorf("%s: %v is less than %v", setting, v, low)
	case v > high:
		return fmt.Errorf("%s: %v is more than %v", setting, v, high)
	}
	return nil
}

func (c Config) choices() []error {
	var faults []error
	oneOf := func(name, v string, allowed ...string) {
		if !slices.Contains(allowed, v) {
			faults = append(faults, fmt.Errorf("%s: %q is not one of %s%s", name, v, strings.Join(allowed, ", "), meant(v, allowed)))
		}
	}
	if c.Server.Data == "" {
		faults = append(faults, errors.New("server.data: a data directory is needed"))
	}
	oneOf("storage.backend", c.Storage.Backend, Backends()...)
	faults = append(faults, c.Storage.redis()...)
	if c.Kafka.TTL() == 0 {
		faults = append(faults, fmt.Errorf("kafka.topic_ttl: %q is not unlimited, retention or a duration such as 720h", c.Kafka.TopicTTL))
	}
	oneOf("log.level", c.Log.Level, "debug", "info", "warn", "error")
	oneOf("log.format", c.Log.Format, "text", "json")
	return faults
}

var (
	redisAddress = regexp.MustCompile(`^(redis|rediss)://[^/]+(/.*)?$|^unix:///.+$`)
	redisPrefix  = regexp.MustCompile(`^[a-zA-Z0-9/_.-]{1,50}$`)
)

// redis returns the faults in the settings of the backend redis. They do not show the address,
// because it may contain a password.
func (s Storage) redis() []error {
	var faults []error
	switch {
	case s.Backend == BackendRedis && s.Redis == "":
		faults = append(faults, errors.New("storage.redis: the backend redis needs the address of a server, such as redis://127.0.0.1:6379/0"))
	case s.Backend != BackendRedis && s.Redis != "":
		faults = append(faults, fmt.Errorf("storage.redis: the backend is %s; set storage.backend = %q, or remove the key", s.Backend, BackendRedis))
	case s.Redis != "" && !redisAddress.MatchString(s.Redis):
		faults = append(faults, errors.New("storage.redis: this is not an address: want redis://host:port/db, rediss://host:port/db or unix:///path"))
	}
	if !redisPrefix.MatchString(s.RedisPrefix) {
		faults = append(faults, fmt.Errorf("storage.redis_prefix: %q is not 1 to 50 letters, digits and /_.-", s.RedisPrefix))
	}
	return faults
}

// faults returns an error for each group of files of which only some are named.
func (t TLS) faults() []error {
	var faults []error
	together := func(names, paths []string) {
		if missing := slices.Index(paths, ""); missing >= 0 && strings.Join(paths, "") != "" {
			faults = append(faults, fmt.Errorf("tls.%s: it is missing: of %s set all, or none", names[missing], strings.Join(names, ", ")))
		}
	}
	together([]string{"cert", "key"}, []string{t.Cert, t.Key})
	together([]string{"peer_cert", "peer_key", "peer_ca"}, []string{t.PeerCert, t.PeerKey, t.PeerCA})
	return faults
}

// CheckPublic returns an error if Server.Public is not a directory, or if serving it would expose
// the data directory, a file with a secret, or the configuration file, which may be empty.
func (c Config) CheckPublic(configFile string) error {
	public := c.Server.Public
	if public == "" {
		return nil
	}
	if info, err := os.Stat(public); err != nil {
		return fmt.Errorf("server.public: %w", err)
	} else if !info.IsDir() {
		return fmt.Errorf("server.public: %s is not a directory", public)
	}
	private := map[string]string{
		"the data directory": c.Server.Data, "the configuration file": configFile, "archive.url": c.Archive.directory(),
		"tls.key": c.TLS.Key, "tls.peer_key": c.TLS.PeerKey, "auth.root_password_file": c.Auth.RootPasswordFile,
	}
	for name, issuer := range c.Issuers {
		private[issuerSection+name+".secret_file"] = issuer.SecretFile
	}
	for _, name := range sortedKeys(private) {
		if path := private[name]; path != "" && (isUnder(path, public) || isUnder(public, path)) {
			return fmt.Errorf("server.public: serving %q would expose %s (%s): move the public files to a separate directory", public, name, path)
		}
	}
	return nil
}

// isUnder reports whether path, which need not exist yet, is dir or is inside it after symbolic
// links are resolved.
func isUnder(path, dir string) bool {
	want, err := os.Stat(dir)
	if err != nil {
		return false
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	for ; ; path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
		}
		if info, err := os.Stat(path); err == nil && os.SameFile(info, want) {
			return true
		}
		if path == filepath.Dir(path) {
			return false
		}
	}
}
