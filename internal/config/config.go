package config

import (
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/size"
)

// Config is a server's configuration. Each setting is a key in a section of the TOML file, and an
// environment variable KALAM_SECTION_KEY. Its tag doc is the description that users read. The zero
// value of a field does not mean its default, so a program should change the result of Default.
type Config struct {
	Server       Server          `koanf:"server"`
	TLS          TLS             `koanf:"tls"`
	Auth         Auth            `koanf:"auth"`
	Sessions     Sessions        `koanf:"sessions"`
	Cluster      Cluster         `koanf:"cluster"`
	SessionCache SessionCache    `koanf:"session_cache"`
	QueryCache   QueryCache      `koanf:"query_cache"`
	Sharding     Sharding        `koanf:"sharding"`
	Flush        Flush           `koanf:"flush"`
	Compaction   Compaction      `koanf:"compaction"`
	Lake         Lake            `koanf:"lake"`
	S3           S3              `koanf:"s3"`
	Archive      Archive         `koanf:"archive"`
	Retention    limit.Retention `koanf:"retention"`
	Kafka        Kafka           `koanf:"kafka"`
	Audit        Audit           `koanf:"audit"`
	Limits       Limits          `koanf:"limits"`
	Storage      Storage         `koanf:"storage"`
	Log          Log             `koanf:"log"`

	Issuers map[string]Issuer `koanf:"-"` // by name; their sections are [auth.NAME]
}

// Server says where a node keeps its data, where it listens, and who may connect.
type Server struct {
	Data            string        `koanf:"data" doc:"Path of the data directory. It is created if it does not exist."`
	HTTP            string        `koanf:"http" doc:"Address of the HTTP listener, as host:port. Port 0 selects any free port."`
	Kafka           string        `koanf:"kafka" doc:"Address of the Kafka listener, as host:port. Empty: the Kafka listener is disabled."`
	Postgres        string        `koanf:"postgres" doc:"Address of the PostgreSQL listener, as host:port. If the default address is in use, the server logs a warning and runs without this listener. Empty: the listener is disabled."`
	Public          string        `koanf:"public" doc:"Directory with the files of a web application, which are served at / without authentication. Empty: / redirects to the console."`
	Advertise       string        `koanf:"advertise" doc:"Host name or IP address that other nodes and Kafka clients use to reach this server. Set it if it differs from the listen address, as in a container. Empty: this node's host in cluster.peers, or the address to which the client connected."`
	Insecure        bool          `koanf:"insecure" doc:"Whether all clients, including remote ones, have full access while root has no password. This setting also allows nodes to communicate without TLS."`
	CORSOrigins     []string      `koanf:"cors_origins" doc:"Origins whose pages may access the server from a browser, such as \"https://app.example\". The server's own page is always allowed."`
	TrustedProxies  []string      `koanf:"trusted_proxies" doc:"Addresses and networks of the proxies whose Forwarded and X-Forwarded-* headers are trusted to identify the client, such as \"10.0.0.0/8\"."`
	ProxyHeaders    string        `koanf:"proxy_headers" doc:"Kind of header that the trusted proxies set: \"x-forwarded\" or \"forwarded\". The other kind is ignored. Empty: either kind is accepted, and if a request has both, only the values on which they agree are used."`
	Pprof           string        `koanf:"pprof" doc:"Address of the Go profiler, as host:port. It must be a loopback address. Empty: the profiler is disabled."`
	ShutdownTimeout time.Duration `koanf:"shutdown_timeout" doc:"Maximum time that running requests have to finish after SIGTERM."`
	MaxClockJump    time.Duration `koanf:"max_clock_jump" doc:"Maximum forward jump of the clock on a single node. The node ignores a larger jump while it runs. If it was stopped for longer, it postpones the deletion of old data by a day. The nodes of a cluster compare their clocks instead. 0: no limit."`
	ConfirmDate     string        `koanf:"confirm_date" doc:"Today's date, as YYYY-MM-DD, to confirm that the clock is correct. The node then deletes old data regardless of max_clock_jump, and resets the log's time if it is in the future. The setting has no effect on any other day."`
}

// TLS names the files with a node's certificates and keys. They are PEM files, and are read again
// when they change.
type TLS struct {
	Cert     string `koanf:"cert" doc:"PEM file with the certificate of the HTTP, Kafka and PostgreSQL listeners and any intermediate certificates. All files in this section are reloaded when they change. Empty: TLS is disabled."`
	Key      string `koanf:"key" doc:"PEM file with the private key for cert."`
	PeerCert string `koanf:"peer_cert" doc:"PEM file with the certificate that identifies this node to the other nodes of the cluster. Empty: TLS between nodes is disabled."`
	PeerKey  string `koanf:"peer_key" doc:"PEM file with the private key for peer_cert."`
	PeerCA   string `koanf:"peer_ca" doc:"PEM file with the certificate authorities that sign node certificates. Anyone who holds a certificate from one of them is trusted as a node, so they should sign nothing else."`
}

// Auth says how the first user signs in. Issuers has the sections [auth.NAME].
type Auth struct {
	RootPassword     string `koanf:"root_password" secret:"true" doc:"Password of the administrator root. It takes effect at startup. Once root has a password, all clients must authenticate, even on loopback."`
	RootPasswordFile string `koanf:"root_password_file" doc:"File that contains the root password, such as a container secret."`
}

// Sessions configures sign-up and sign-in for the users of an application.
type Sessions struct {
	Enabled        bool          `koanf:"enabled" doc:"Whether users can exchange their password for a session at /v1/auth/signin."`
	SignupRole     string        `koanf:"signup_role" doc:"Role that is granted to users who register at /v1/auth/signup. Setting it also enables sessions. Empty: sign-up is disabled."`
	IdleTimeout    time.Duration `koanf:"idle_timeout" doc:"Time after which a session expires unless it is refreshed."`
	TokenLifetime  time.Duration `koanf:"token_lifetime" doc:"How long an access token of a session is valid, up to 24h. Clients refresh it automatically."`
	AddressSignups int           `koanf:"address_signups" doc:"Maximum sign-up attempts per hour from each address. 0: no limit."`
	AddressSignins int           `koanf:"address_signins" doc:"Maximum sign-in attempts per minute from each address. 0: no limit."`
}

// Cluster says which node of a cluster this is, who its peers are, and how many Raft groups there
// are.
type Cluster struct {
	NodeID int      `koanf:"node_id" doc:"Number that identifies this node in its cluster."`
	Raft   string   `koanf:"raft" doc:"Address of the listener for other nodes, as host:port. Empty: this node's address in peers. If there is no such address, the node runs as a single node."`
	Peers  []string `koanf:"peers" doc:"All nodes of the cluster, including this one, each as \"1=host:port\". A node that joins later lists the existing nodes."`
	Join   bool     `koanf:"join" doc:"Whether a node that is not yet a member adds itself to the cluster. Otherwise it waits for \"kalam cluster add\"."`
	Groups int      `koanf:"groups" doc:"Number of Raft groups of a new cluster. Tables are distributed across the groups, and each group has its own leader. The command kalam cluster add-group adds groups later."`

	Replicas int `koanf:"replicas" doc:"Number of nodes on which each Raft group but the first is placed when it is created or rebalanced. 0: all nodes. Use the same value on every node."`

	SpreadTables bool `koanf:"spread_tables" doc:"Whether new tables are spread over all Raft groups. Otherwise the tables of a schema share a group, which transactions and foreign keys require."`

	AutoInit    bool   `koanf:"auto_init" doc:"Whether empty nodes bootstrap a cluster automatically if they detect no existing cluster. Otherwise they wait for \"kalam cluster init\"."`
	ReadReplica bool   `koanf:"read_replica" doc:"Whether an empty node joins as a read replica, which does not vote."`
	Rack        string `koanf:"rack" doc:"Rack or zone of this node. The replicas of a Raft group are placed in different ones. Kafka consumers with a matching client.rack fetch from this node instead of the leader."`

	MaxFeatureVersion int `koanf:"max_feature_version" doc:"Highest feature version that this node announces. The cluster's version does not rise above it, so nodes can be downgraded to an earlier release. 0: the highest version that this release supports."`
}

// Members returns the addresses of the nodes in Peers, by node number. It leaves out entries for
// which Validate returns an error.
func (c Cluster) Members() map[int]string {
	members := make(map[int]string, len(c.Peers))
	for _, p := range c.Peers {
		if id, address, err := parsePeer(p); err == nil {
			members[id] = address
		}
	}
	return members
}

// SessionCache limits the tables that a session keeps ready for its queries.
type SessionCache struct {
	MaxRegistrationsPerSession int `koanf:"max_registrations_per_session" doc:"Maximum number of table definitions that a connection caches for its queries."`
	TTLSeconds                 int `koanf:"ttl_seconds" doc:"Number of seconds after which an unused table is evicted from a session's cache."`
}

// Kafka has the settings of the Kafka broker.
type Kafka struct {
	AutoCreateTopics  bool `koanf:"auto_create_topics" doc:"Whether a topic is created when a Kafka client requests one that does not exist. Corresponds to auto.create.topics.enable."`
	DefaultPartitions int  `koanf:"default_partitions" doc:"Number of partitions for a topic that is created automatically or without a partition count. Corresponds to num.partitions."`

	MaxTransactionTimeout time.Duration `koanf:"max_transaction_timeout" doc:"Maximum transaction.timeout.ms that a producer may request, up to 12h. Corresponds to transaction.max.timeout.ms."`

	TopicTTL string `koanf:"topic_ttl" doc:"When the rows of a topic without its own ttl expire from Parquet: unlimited, retention (with the topic's retention), or after a duration such as 720h. It also applies to existing topics, and never removes records for consumers."`
}

// TTL returns the value of TopicTTL, or 0 if it is invalid.
func (k Kafka) TTL() limit.Duration {
	switch k.TopicTTL {
	case "unlimited":
		return limit.Unlimited
	case "retention":
		return limit.WithRetention
	}
	d, err := time.ParseDuration(k.TopicTTL)
	if err != nil || d < 0 {
		return 0
	}
	return limit.OfSetting[limit.Duration](int64(d))
}

// QueryCache limits the cache of query plans.
type QueryCache struct {
	MaxPlans int `koanf:"max_plans" doc:"Maximum number of cached query plans."`
}

// Sharding says how the rows of a table are divided into Parquet files, unless the table has
// options of its own for that.
type Sharding struct {
	DefaultStrategy string `koanf:"default_strategy" doc:"Strategy that divides rows among Parquet files, unless the table specifies one: alphabetic, numeric, hash, or a strategy registered by the program that embeds the server."`
	HashShards      int    `koanf:"hash_shards" doc:"Number of shards for the hash strategy."`
}

// Flush says when a table's changes are written to Parquet automatically: as soon as they reach one
// of these limits.
type Flush struct {
	Rows     limit.Count    `koanf:"rows" doc:"A table is flushed to Parquet when this many changes are pending. 0: this trigger is disabled."`
	Interval limit.Duration `koanf:"interval" doc:"A table is also flushed when its oldest pending change reaches this age. 0: this trigger is disabled."`
	Bytes    limit.Bytes    `koanf:"bytes" doc:"A table is also flushed when its pending changes reach approximately this size. 0: this trigger is disabled."`
}

// Compaction configures the rewriting of Parquet files.
type Compaction struct {
	History   limit.Duration `koanf:"history" doc:"How long new tables keep replaced and deleted rows, unless they set the option history. Existing tables are not affected. 0: no limit."`
	Bandwidth limit.Bytes    `koanf:"bandwidth" doc:"Maximum bytes per second that compaction reads and writes. 0: no limit."`
}

// Lake configures the Iceberg catalog.
type Lake struct {
	SnapshotAge time.Duration `koanf:"snapshot_age" doc:"How long an Iceberg snapshot, its files and the credentials for them remain valid after a reader has loaded the table."`
}

// S3 configures this node's access to S3-compatible storages.
type S3 struct {
	CacheBytes     size.Bytes    `koanf:"cache_bytes" doc:"Disk space for local copies of data files in storages. A query whose files do not fit reads them by range."`
	Timeout        time.Duration `koanf:"timeout" doc:"How long a request to a storage may stall."`
	MetadataLookup bool          `koanf:"metadata_lookup" doc:"Whether a storage without keys may request the credentials of the container's or instance's role."`
}

// Audit says what stays in system.audit_log.
type Audit struct {
	Age  limit.Duration `koanf:"age" doc:"How long system.audit_log retains its records of changes and failed sign-ins. 0: no limit."`
	Rows limit.Count    `koanf:"rows" doc:"Maximum number of changes that system.audit_log retains. The same limit applies separately to rejected attempts. 0: no limit."`
}

// Limits bounds the memory, disk space, threads and time that one request, and all requests
// together, may use.
type Limits struct {
	Body               size.Bytes    `koanf:"body" doc:"Maximum size of a request that contains statements, and of a WebSocket response."`
	RowsBody           size.Bytes    `koanf:"rows_body" doc:"Maximum size of a request that contains rows. The server writes the rows as they arrive. 0: no limit."`
	Result             size.Bytes    `koanf:"result" doc:"Maximum size of a result that is sent as a single JSON document, which the client holds in memory. 0: no limit."`
	Row                size.Bytes    `koanf:"row" doc:"Maximum size of a row in a request, up to 8MiB."`
	InFlight           int           `koanf:"in_flight" doc:"Maximum number of concurrent statements and writes. Additional ones wait."`
	ClientTimeout      time.Duration `koanf:"client_timeout" doc:"Time after which a client that neither sends nor reads data is disconnected."`
	Connections        int           `koanf:"connections" doc:"Maximum number of concurrent HTTP connections, including live queries. It applies separately to PostgreSQL connections. 0: as many as the open file limit allows."`
	UserRequests       int           `koanf:"user_requests" doc:"Maximum requests per second for each authenticated user, unless the user's role has its own limit. 0: no limit."`
	UserConnections    int           `koanf:"user_connections" doc:"Maximum number of concurrent WebSockets, event streams, and Kafka and PostgreSQL connections for each authenticated user, unless the user's role has its own limit. 0: no limit."`
	UserLiveQueries    int           `koanf:"user_live_queries" doc:"Maximum number of concurrent live queries for each authenticated user, unless the user's role has its own limit. 0: no limit."`
	UserLiveCPU        int           `koanf:"user_live_cpu" doc:"Percentage of the processor time of all cores that one user's live joins can use. Beyond it, they are updated less often."`
	AddressRequests    int           `koanf:"address_requests" doc:"Maximum unauthenticated requests per second from each address. 0: no limit."`
	AddressConnections int           `koanf:"address_connections" doc:"Maximum number of concurrent unauthenticated WebSockets, event streams, and Kafka and PostgreSQL connections from each address. 0: no limit."`
	AddressLiveQueries int           `koanf:"address_live_queries" doc:"Maximum number of concurrent unauthenticated live queries from each address. 0: no limit."`
	TotalRequests      int           `koanf:"address_total_requests" doc:"Maximum requests per second from each address, whether authenticated or not. 0: no limit."`
	TotalConnections   int           `koanf:"address_total_connections" doc:"Maximum number of concurrent WebSockets, event streams, and Kafka and PostgreSQL connections from each address, whether authenticated or not. 0: no limit."`
	Statement          time.Duration `koanf:"statement" doc:"Maximum total time for the statements of one request. A request can specify a lower limit. 0: no limit."`
	Transactions       int           `koanf:"transactions" doc:"Maximum number of open interactive transactions of each user on a node. 0: no limit."`
	SpillRows          int           `koanf:"transaction_spill_rows" doc:"Number of rows above which a transaction moves to disk. A low value is useful for tests. 0: only if it does not fit into one log entry or into memory."`
	IdleTransaction    time.Duration `koanf:"idle_transaction" doc:"Time without a request after which an open transaction is rolled back and loses its locks. 0: no limit."`
	ExpressionSteps    int           `koanf:"expression_steps" doc:"Number of evaluation steps that the expressions of one write may use in addition to a per-row allowance. A step takes about a nanosecond. The total for a write is limited to 32 times this value."`
	Memory             size.Bytes    `koanf:"memory" doc:"Target for the server's total memory use. It determines the default of storage.cache and the memory of transactions. A value below 4GiB also lowers the defaults of query_memory, subscribers and storage.undo_bytes. 0: the container's memory limit, or the machine's memory."`
	QueryMemory        size.Bytes    `koanf:"query_memory" doc:"Maximum DuckDB memory for all queries combined."`
	QuerySpill         size.Bytes    `koanf:"query_spill" doc:"Maximum disk space for query data that does not fit in query_memory. It applies separately to the rows of cursors. 0: limited only by min_free."`
	QueryThreads       int           `koanf:"query_threads" doc:"Number of DuckDB threads. 0: one per core."`
	MemoryPerQuery     size.Bytes    `koanf:"memory_per_query" doc:"Maximum memory for each query. If this is set, each query runs in a dedicated DuckDB instance. 0: the part of query_memory that other queries are not using."`
	ThreadsPerQuery    int           `koanf:"threads_per_query" doc:"Number of threads for each query. If this is set, each query runs in a dedicated DuckDB instance. 0: the idle threads of query_threads."`
	Subscriber         size.Bytes    `koanf:"subscriber" doc:"Maximum memory for the pending events of one live query. A live query that lags further behind reads its events from disk."`
	Subscribers        size.Bytes    `koanf:"subscribers" doc:"Maximum memory for the pending events of all live queries combined. At this limit, the slowest live queries read their events from disk."`
	LiveResult         size.Bytes    `koanf:"live_result" doc:"Maximum memory for a live query with joins, aggregates or ORDER BY. A query that needs more is terminated."`
	MinFree            size.Bytes    `koanf:"min_free" doc:"Free disk space below which writes are rejected. The minimum is 96MiB, because the Raft log grows in files of 65 MiB."`
	IdempotencyMax     int           `koanf:"idempotency_max" doc:"Maximum number of idempotency keys that are retained."`
	IdempotencyAge     time.Duration `koanf:"idempotency_age" doc:"How long idempotency keys are retained."`
}

// These are the values of Storage.Backend.
const (
	BackendPebble = "pebble"
	BackendBbolt  = "bbolt"
	BackendRedis  = "redis"
)

// Backends returns the values of Storage.Backend. The package server opens each of them in
// state.go.
func Backends() []string { return []string{BackendPebble, BackendBbolt, BackendRedis} }

// Storage says how the current rows and the log are stored.
type Storage struct {
	Backend           string     `koanf:"backend" doc:"Storage backend for the current rows: pebble, bbolt or redis. A data directory keeps the backend with which it was created."`
	Redis             string     `koanf:"redis" doc:"Address of the Redis server: redis://[user:password@]host:port/db, rediss://... for TLS, or unix:///path."`
	RedisPrefix       string     `koanf:"redis_prefix" doc:"Prefix of the keys in Redis. It is followed by a slash and the replica number, which equals node_id until the node is replaced."`
	Cache             size.Bytes `koanf:"cache" doc:"Size of the cache for current rows that were read from disk. Applies only to the pebble backend. Unless it is set, it follows limits.memory: 16MiB of 512MiB, 128MiB of 2GiB, 896MiB of 8GiB."`
	UndoBytes         size.Bytes `koanf:"undo_bytes" doc:"Maximum memory for replaced rows that long-running reads still need. At this limit, the oldest read fails. Applies only to the bbolt and redis backends."`
	SegmentBytes      size.Bytes `koanf:"segment_bytes" doc:"Size at which a log segment file is closed and a new one is started."`
	BudgetFrom        []string   `koanf:"budget_from" doc:"Log entries, each as \"group:index\", starting at which writes from earlier releases are rejected if they exceed the default expression budget. Set this if the server cannot replay such a write. The server logs the value to use."`
	DefaultPartitions int        `koanf:"default_partitions" doc:"Number of partitions for a table that is created without WITH (partitions = n)."`
	SmallTableRows    int        `koanf:"small_table_rows" doc:"Number of rows up to which a query scans a table without DuckDB. 0: DuckDB runs all scans."`

	KeepHiddenKey bool `koanf:"keep_hidden_key" doc:"Whether ADD PRIMARY KEY adds only a constraint and an index, as in 0.3. The table is then not copied, and _key remains its key outside SQL."`

	UndropPeriod time.Duration `koanf:"undrop_period" doc:"How long UNDROP can restore a dropped table or column. PURGE and a full disk end the period early. 0: DROP TABLE deletes the data immediately."`
}

// BudgetEntries returns the indexes in BudgetFrom by Raft group, or an error if one is malformed.
func (s Storage) BudgetEntries() (map[uint32]uint64, error) {
	entries := map[uint32]uint64{}
	for _, e := range s.BudgetFrom {
		before, after, _ := strings.Cut(e, ":")
		group, err1 := strconv.ParseUint(before, 10, 16)
		index, err2 := strconv.ParseUint(after, 10, 64)
		if err1 != nil || err2 != nil || group == 0 || index == 0 || entries[uint32(group)] != 0 {
			return nil, fmt.Errorf("storage.budget_from: %q is not an entry: want group:index, once for each group", e)
		}
		entries[uint32(group)] = index
	}
	return entries, nil
}

// Log says which messages the server writes to standard error, and in what format.
type Log struct {
	Level  string `koanf:"level" doc:"Minimum severity of the messages that are logged to standard error: debug, info, warn or error."`
	Format string `koanf:"format" doc:"Format of log messages: text or json."`

	SlowStatement time.Duration `koanf:"slow_statement" doc:"Minimum duration of the SQL statements that are logged, without their values. 0: none are logged."`
}

// Default returns the configuration of a server that is started without a configuration file,
// environment variables or flags.
func Default() Config {
	return Config{
		Server: Server{
			Data: "kalam-data", HTTP: "127.0.0.1:2900", Kafka: "127.0.0.1:9092", Postgres: "127.0.0.1:5432", ShutdownTimeout: 30 * time.Second,
			MaxClockJump: 30 * 24 * time.Hour,
		},
		Sessions:     Sessions{IdleTimeout: 30 * 24 * time.Hour, TokenLifetime: 15 * time.Minute, AddressSignups: 30, AddressSignins: 30},
		Cluster:      Cluster{NodeID: 1, Groups: 1, AutoInit: true},
		SessionCache: SessionCache{MaxRegistrationsPerSession: 100, TTLSeconds: 1800},
		QueryCache:   QueryCache{MaxPlans: 1000},
		Sharding:     Sharding{DefaultStrategy: "alphabetic", HashShards: 16},
		Flush:        Flush{Rows: 1_000_000, Interval: limit.Duration(5 * time.Minute), Bytes: 256 << 20},
		Compaction:   Compaction{History: limit.Unlimited, Bandwidth: 64 << 20},
		Lake:         Lake{SnapshotAge: time.Hour},
		S3:           S3{CacheBytes: 4 << 30, Timeout: 20 * time.Second, MetadataLookup: true},
		Archive:      Archive{Retention: 7 * 24 * time.Hour, BackupInterval: 24 * time.Hour, Interval: time.Second, MaxBacklog: 4 << 30, ShutdownTimeout: 5 * time.Second},
		Retention:    limit.Retention{Age: limit.Duration(7 * 24 * time.Hour), Bytes: limit.Unlimited},
		Kafka:        Kafka{AutoCreateTopics: true, DefaultPartitions: 1, MaxTransactionTimeout: 15 * time.Minute, TopicTTL: "unlimited"},
		Audit:        Audit{Age: limit.Duration(90 * 24 * time.Hour), Rows: 100_000},
		Limits: Limits{
			Body: 64 << 20, Row: 4 << 20, InFlight: 512, ExpressionSteps: 1 << 26, ClientTimeout: time.Minute, Transactions: 100, IdleTransaction: time.Minute,
			AddressRequests: 100, AddressConnections: 100, AddressLiveQueries: 200, QueryMemory: 1 << 30,
			Subscriber: 1 << 20, Subscribers: 256 << 20, LiveResult: 16 << 20, UserLiveCPU: 25, MinFree: 256 << 20, IdempotencyMax: 1_000_000, IdempotencyAge: 24 * time.Hour,
		},
		Storage: Storage{Backend: BackendPebble, RedisPrefix: "kalam", Cache: 64 << 20, UndoBytes: 128 << 20, SegmentBytes: 64 << 20, DefaultPartitions: 4, SmallTableRows: 2000, UndropPeriod: 24 * time.Hour},
		Log:     Log{Level: "info", Format: "text", SlowStatement: time.Second},
	}
}

// Logger returns a logger that writes to w with the level and the format of l.
func (l Log) Logger(w io.Writer) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(l.Level)); err != nil {
		level = slog.LevelInfo
	}
	o := &slog.HandlerOptions{Level: level}
	if l.Format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}
