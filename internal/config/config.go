package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/limit"
	"kalamlog.dev/kalam/internal/size"
)

// Config is a server's configuration. Each setting is a key in a section of the TOML file, and an
// environment variable KALAM_SECTION_KEY. Its tag doc is the description that users read. The zero
// value of a field does not mean its default, so a program should change the result of Default.
type Config struct {
	Server       Server          `koanf:"server"`
	TLS          TLS             `koanf:"tls"`
	Auth         Auth            `koanf:"auth"`
	Cluster      Cluster         `koanf:"cluster"`
	SessionCache SessionCache    `koanf:"session_cache"`
	QueryCache   QueryCache      `koanf:"query_cache"`
	Sharding     Sharding        `koanf:"sharding"`
	Flush        Flush           `koanf:"flush"`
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
	Data            string        `koanf:"data" doc:"The data directory. It is made if it does not exist."`
	HTTP            string        `koanf:"http" doc:"Where HTTP clients connect: host:port. Port 0 is any free one."`
	Kafka           string        `koanf:"kafka" doc:"Where Kafka clients connect: host:port. Empty: no Kafka listener."`
	Advertise       string        `koanf:"advertise" doc:"Host name or IP address at which other nodes and Kafka clients reach this server, if it is not where it listens: for containers. Empty: the host of this node in cluster.peers, or the address that a client has connected to."`
	Insecure        bool          `koanf:"insecure" doc:"Let everybody who reaches the server do everything, from other machines too, as long as root has no password. Nodes need no TLS between them then."`
	CORSOrigins     []string      `koanf:"cors_origins" doc:"Sites whose pages may use the server from a browser, such as \"https://app.example\". Its own page always may."`
	TrustedProxies  []string      `koanf:"trusted_proxies" doc:"Addresses and networks of the proxies whose headers Forwarded and X-Forwarded-* say who the client is, such as \"10.0.0.0/8\"."`
	ProxyHeaders    string        `koanf:"proxy_headers" doc:"The headers that these proxies set: \"x-forwarded\" or \"forwarded\". The other kind is ignored. Empty: either kind, and of a request with both only what they agree on."`
	Pprof           string        `koanf:"pprof" doc:"Where Go's profiler listens: host:port, on loopback only. Empty: no profiler."`
	ShutdownTimeout time.Duration `koanf:"shutdown_timeout" doc:"How long requests may take to end after SIGTERM."`
	MaxClockJump    time.Duration `koanf:"max_clock_jump" doc:"How far the clock of a single node may jump ahead. The node ignores a larger jump, and refuses to start this long after its last run. 0: no limit. The nodes of a cluster compare their clocks instead."`
	ConfirmDate     string        `koanf:"confirm_date" doc:"Today's date, as YYYY-MM-DD, to confirm that the clock is right. The node then starts despite max_clock_jump, and takes the log's time back if that is in the future. On other days it has no effect."`
}

// TLS names the files with a node's certificates and keys. They are PEM files, and are read again
// when they change.
type TLS struct {
	Cert     string `koanf:"cert" doc:"Certificate of the HTTP and Kafka listeners, with those between it and its authority: a PEM file. It is read again when it changes, as are all files of this section. Empty: no TLS."`
	Key      string `koanf:"key" doc:"The private key of cert, a PEM file."`
	PeerCert string `koanf:"peer_cert" doc:"Certificate by which the other nodes of the cluster know this one. Empty: no TLS between nodes."`
	PeerKey  string `koanf:"peer_key" doc:"The private key of peer_cert."`
	PeerCA   string `koanf:"peer_ca" doc:"The authorities that sign the certificates of nodes. Whoever has one of theirs is a node, so they should sign nothing else."`
}

// Auth says how the first user signs in. Issuers has the sections [auth.NAME].
type Auth struct {
	RootPassword     string `koanf:"root_password" secret:"true" doc:"Password of the administrator root, which it has from this start on. With one everybody signs in, on loopback too."`
	RootPasswordFile string `koanf:"root_password_file" doc:"A file with that password, such as a secret of a container."`
}

// Cluster says which node of a cluster this is, who its peers are, and how many Raft groups there
// are.
type Cluster struct {
	NodeID int      `koanf:"node_id" doc:"The number of this node in its cluster."`
	Raft   string   `koanf:"raft" doc:"Where the other nodes connect: host:port. Empty: this node's address in peers. Without one the node is alone."`
	Peers  []string `koanf:"peers" doc:"All nodes of the cluster, this one included, as \"1=host:port\". A node that joins later lists those that exist."`
	Join   bool     `koanf:"join" doc:"Whether a node that is not in the cluster yet adds itself. Otherwise it waits for \"kalam cluster add\"."`
	Groups int      `koanf:"groups" doc:"Number of Raft groups. The tables are spread over them, and each has a leader of its own. Fixed when the cluster is made."`

	AutoInit    bool   `koanf:"auto_init" doc:"Whether empty nodes found a cluster by themselves if they see no sign of an existing one. Otherwise they wait for \"kalam cluster init\"."`
	ReadReplica bool   `koanf:"read_replica" doc:"Whether an empty node joins as a read replica, which does not vote."`
	Rack        string `koanf:"rack" doc:"Kafka consumers whose client.rack is this name fetch from this node instead of the leader."`

	MaxFeatureVersion int `koanf:"max_feature_version" doc:"The highest feature version that this node announces. The cluster's version stays at or below it, so that nodes can return to an earlier release. 0: the highest of this release."`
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
	MaxRegistrationsPerSession int `koanf:"max_registrations_per_session" doc:"Number of tables that a session keeps ready for its queries."`
	TTLSeconds                 int `koanf:"ttl_seconds" doc:"How many seconds a session keeps a table ready that it does not use."`
}

// Kafka has the settings of the Kafka broker.
type Kafka struct {
	AutoCreateTopics  bool `koanf:"auto_create_topics" doc:"Create a topic when a Kafka client asks for one that does not exist, like auto.create.topics.enable."`
	DefaultPartitions int  `koanf:"default_partitions" doc:"Partitions of a topic that is created automatically or without a number, like num.partitions."`

	MaxTransactionTimeout time.Duration `koanf:"max_transaction_timeout" doc:"Longest transaction.timeout.ms that a producer may ask for, like transaction.max.timeout.ms. At most 12h."`
}

// QueryCache limits the cache of query plans.
type QueryCache struct {
	MaxPlans int `koanf:"max_plans" doc:"Number of query plans that are kept."`
}

// Sharding says how the rows of a table are divided into Parquet files, unless the table has
// options of its own for that.
type Sharding struct {
	DefaultStrategy string `koanf:"default_strategy" doc:"How rows are divided into Parquet files, unless their table says otherwise: alphabetic, numeric, hash, or a strategy of the program that the server runs in."`
	HashShards      int    `koanf:"hash_shards" doc:"Number of shards of the strategy hash."`
}

// Flush says when a table's changes are written to Parquet automatically: as soon as they reach one
// of these limits.
type Flush struct {
	Rows     limit.Count    `koanf:"rows" doc:"A table is written to Parquet as soon as this many of its changes wait. 0: never."`
	Interval limit.Duration `koanf:"interval" doc:"Or as soon as the oldest of them has waited this long. 0: never."`
	Bytes    limit.Bytes    `koanf:"bytes" doc:"Or as soon as they take about this much space. 0: never."`
}

// Audit says what stays in system.audit_log.
type Audit struct {
	Age  limit.Duration `koanf:"age" doc:"How long system.audit_log says who has changed what, and who could not sign in. 0: for ever."`
	Rows limit.Count    `koanf:"rows" doc:"Number of changes that it keeps at most, and as many refusals. 0: no limit."`
}

// Limits bounds the memory, disk space, threads and time that one request, and all requests
// together, may use.
type Limits struct {
	Body               size.Bytes    `koanf:"body" doc:"Largest request with statements."`
	RowsBody           size.Bytes    `koanf:"rows_body" doc:"Largest request with rows. The server writes them while they come. 0: no limit."`
	Result             size.Bytes    `koanf:"result" doc:"Largest result as one JSON document, which the client holds in memory. 0: no limit."`
	Row                size.Bytes    `koanf:"row" doc:"Largest row in a request, at most 8MiB."`
	InFlight           int           `koanf:"in_flight" doc:"Number of statements and writes that run at the same time. More of them wait."`
	ClientTimeout      time.Duration `koanf:"client_timeout" doc:"How long a client may neither send nor take a byte before it is disconnected."`
	Connections        int           `koanf:"connections" doc:"Number of HTTP connections at the same time, live queries included. 0: as many as the limit of open files allows."`
	UserRequests       int           `koanf:"user_requests" doc:"Requests a second of each user who has signed in, unless the user's role has a limit of its own. 0: no limit."`
	UserConnections    int           `koanf:"user_connections" doc:"WebSockets, event streams and Kafka connections of each user at the same time, likewise."`
	UserLiveQueries    int           `koanf:"user_live_queries" doc:"Live queries of each user at the same time, likewise."`
	AddressRequests    int           `koanf:"address_requests" doc:"Requests a second from each address without signing in. 0: no limit."`
	AddressConnections int           `koanf:"address_connections" doc:"WebSockets, event streams and Kafka connections at the same time from each address without signing in. 0: no limit."`
	AddressLiveQueries int           `koanf:"address_live_queries" doc:"Live queries at the same time from each address without signing in. 0: no limit."`
	TotalRequests      int           `koanf:"address_total_requests" doc:"Requests a second from each address, of all who have signed in there and who have not. 0: no limit."`
	TotalConnections   int           `koanf:"address_total_connections" doc:"WebSockets, event streams and Kafka connections at the same time from each address, likewise."`
	Statement          time.Duration `koanf:"statement" doc:"How long the statements of one request may take. A request may ask for less. 0: no limit."`
	ExpressionSteps    int           `koanf:"expression_steps" doc:"Steps, each about a nanosecond, that the expressions of one write may take beyond an allowance for each row. 32 times as many bound the whole write."`
	Memory             size.Bytes    `koanf:"memory" doc:"Memory that the server should stay within. Below 4GiB it lowers the defaults of query_memory, subscribers, storage.cache and storage.undo_bytes. 0: the limit of the container, or the memory of the machine."`
	QueryMemory        size.Bytes    `koanf:"query_memory" doc:"Memory of DuckDB for all queries together."`
	QuerySpill         size.Bytes    `koanf:"query_spill" doc:"Disk space for what does not fit into query_memory. 0: no limit but min_free."`
	QueryThreads       int           `koanf:"query_threads" doc:"Threads of DuckDB. 0: one per core."`
	MemoryPerQuery     size.Bytes    `koanf:"memory_per_query" doc:"Memory of each query, which then runs in a DuckDB of its own. 0: what the others leave of query_memory."`
	ThreadsPerQuery    int           `koanf:"threads_per_query" doc:"Threads of each query, which then runs in a DuckDB of its own. 0: those of query_threads that are idle."`
	Subscriber         size.Bytes    `koanf:"subscriber" doc:"Memory for events that wait for one live query. One that is further behind reads them from disk."`
	Subscribers        size.Bytes    `koanf:"subscribers" doc:"Memory for events that wait for all live queries together. When it is full, the slowest read from disk."`
	LiveResult         size.Bytes    `koanf:"live_result" doc:"Memory of a live query with aggregates or ORDER BY. One that needs more is ended."`
	MinFree            size.Bytes    `koanf:"min_free" doc:"Free disk space below which writes are refused. At least 96MiB: the Raft log grows by files of 65 MiB."`
	IdempotencyMax     int           `koanf:"idempotency_max" doc:"Number of idempotency keys that are remembered."`
	IdempotencyAge     time.Duration `koanf:"idempotency_age" doc:"How long idempotency keys are remembered."`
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
	Backend           string     `koanf:"backend" doc:"What stores the current rows: pebble, bbolt or redis. A data directory keeps the backend that it was made with."`
	Redis             string     `koanf:"redis" doc:"Address of the Redis server: redis://[user:password@]host:port/db, rediss://... for TLS, or unix:///path."`
	RedisPrefix       string     `koanf:"redis_prefix" doc:"How keys in Redis begin. Then come a slash and the number of the replica, which is the node_id until the node is replaced."`
	Cache             size.Bytes `koanf:"cache" doc:"Memory for current rows that were read from disk. Only for the backend pebble."`
	UndoBytes         size.Bytes `koanf:"undo_bytes" doc:"Memory for replaced rows that long reads still need. When it is full, the oldest read fails. Only for the backends bbolt and redis."`
	SegmentBytes      size.Bytes `koanf:"segment_bytes" doc:"Size at which a file of the log is closed and the next one begins."`
	BudgetFrom        []string   `koanf:"budget_from" doc:"For a log with a write of an earlier release that the server cannot get past: the entries, as \"group:index\", from which on such writes are refused if they exceed the default budget. The server logs what to set."`
	DefaultPartitions int        `koanf:"default_partitions" doc:"Partitions of a table that is made without WITH (partitions = n)."`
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
	Level  string `koanf:"level" doc:"Least severe messages that are logged on standard error: debug, info, warn or error."`
	Format string `koanf:"format" doc:"How they are written: text or json."`
}

// Default returns the configuration of a server that is started without a configuration file,
// environment variables or flags.
func Default() Config {
	return Config{
		Server: Server{
			Data: "kalam-data", HTTP: "127.0.0.1:2900", Kafka: "127.0.0.1:9092", ShutdownTimeout: 30 * time.Second,
			MaxClockJump: 30 * 24 * time.Hour,
		},
		Cluster:      Cluster{NodeID: 1, Groups: 1, AutoInit: true},
		SessionCache: SessionCache{MaxRegistrationsPerSession: 100, TTLSeconds: 1800},
		QueryCache:   QueryCache{MaxPlans: 1000},
		Sharding:     Sharding{DefaultStrategy: "alphabetic", HashShards: 16},
		Flush:        Flush{Rows: 1_000_000, Interval: limit.Duration(5 * time.Minute), Bytes: 256 << 20},
		Retention:    limit.Retention{Age: limit.Duration(7 * 24 * time.Hour), Bytes: limit.Unlimited},
		Kafka:        Kafka{AutoCreateTopics: true, DefaultPartitions: 1, MaxTransactionTimeout: 15 * time.Minute},
		Audit:        Audit{Age: limit.Duration(90 * 24 * time.Hour), Rows: 100_000},
		Limits: Limits{
			Body: 64 << 20, Row: 4 << 20, InFlight: 512, ExpressionSteps: 1 << 26, ClientTimeout: time.Minute,
			AddressRequests: 100, AddressConnections: 100, AddressLiveQueries: 200, QueryMemory: 1 << 30,
			Subscriber: 1 << 20, Subscribers: 256 << 20, LiveResult: 16 << 20, MinFree: 256 << 20, IdempotencyMax: 1_000_000, IdempotencyAge: 24 * time.Hour,
		},
		Storage: Storage{Backend: BackendPebble, RedisPrefix: "kalam", Cache: 64 << 20, UndoBytes: 128 << 20, SegmentBytes: 64 << 20, DefaultPartitions: 4},
		Log:     Log{Level: "info", Format: "text"},
	}
}
