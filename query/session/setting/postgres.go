package setting

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// postgresDefinitions exist only in PostgreSQL's dialect. A setting whose other values would change
// results accepts only those that are implemented.
var postgresDefinitions = slices.Concat([]definition{
	{name: "TimeZone", set: setZone, show: func(s *State, _ *Context) string { return s.Zone().String() }},
	{name: "search_path", list: true, set: setPath, show: showPath},
	{
		name: "kalam.copy_atomic", kind: "bool",
		set: func(s *State, values []string) error {
			var atomic bool
			err := setBool(&atomic, values)
			s.CopyInSteps = !atomic && len(values) > 0
			return err
		},
		show: func(s *State, _ *Context) string { return onOff(!s.CopyInSteps) },
	},
	{name: "is_superuser", kind: "bool", show: func(_ *State, c *Context) string { return onOff(c.Admin) }},
	choice("client_min_messages", "notice", "debug5 debug4 debug3 debug2 debug1 debug log info notice warning error"),
	stored("kalam.at_least", "", "string", func(token string) (string, error) { return token, nil }),
	boolean("kalam.table_options", "on"),
	boolean("row_security", "on"),
	boolean("default_transaction_deferrable", "off"),
	{
		name: "transaction_deferrable", kind: "bool", local: true,
		set:  func(s *State, values []string) error { return setBool(&s.deferrable, values) },
		show: func(s *State, _ *Context) string { return onOff(s.Modes().Deferrable) },
	},

	number("extra_float_digits", "1", "integer", -15, 3).only("1", "2", "3"),
	choice(replicationRole, "origin", "origin replica local"),
	boolean("array_nulls", "on").only("on"),
	boolean("default_with_oids", "off").only("off"),
	boolean("quote_all_identifiers", "off").only("off"),
	boolean("transform_null_equals", "off").only("off"),
	fixed("backslash_quote", "safe_encoding").ofKind("enum"),
	fixed("default_table_access_method", "heap"),
	fixed("default_tablespace", ""),
	fixed("idle_session_timeout", "0").ofKind("integer"),
	fixed("password_encryption", "scram-sha-256").ofKind("enum"),
	fixed("transaction_timeout", "0").ofKind("integer"), // pg_dump sets it from version 17 on

	constant("block_size", "8192").ofKind("integer"),
	constant("in_hot_standby", "off").ofKind("bool"),
	constant("integer_datetimes", "on").ofKind("bool"),
	constant("lc_collate", "C"),
	constant("lc_ctype", "C.UTF-8"),
	constant("max_function_args", "100").ofKind("integer"),
	constant("max_identifier_length", "63").ofKind("integer"),
	constant("max_index_keys", "32").ofKind("integer"),
	constant("max_prepared_transactions", "0").ofKind("integer"),
	constant("server_encoding", "UTF8"),
	constant("server_version", "15.0"),
	constant("server_version_num", "150000").ofKind("integer"),
}, each("lc_messages lc_monetary lc_numeric lc_time", func(name string) definition {
	return fixed(name, "C", "POSIX", "C.UTF-8")
}), styleDefinitions, searchDefinitions(), ignoredDefinitions)

// ignoredDefinitions are checked and shown, but have no effect.
var ignoredDefinitions = slices.Concat([]definition{
	choice("constraint_exclusion", "partition", "partition on off"),
	choice("plan_cache_mode", "auto", "auto force_generic_plan force_custom_plan"),
	choice("synchronous_commit", "on", "local remote_write remote_apply on off"),
	choice("xmloption", "content", "content document"),
	number("cursor_tuple_fraction", "0.1", "real", 0, 1),
	number("default_statistics_target", "100", "integer", 1, 10000),
	number("from_collapse_limit", "8", "integer", 1, math.MaxInt32),
	number("join_collapse_limit", "8", "integer", 1, math.MaxInt32),
	number("geqo_effort", "5", "integer", 1, 10),
	number("geqo_seed", "0", "real", 0, 1),
	number("geqo_selection_bias", "2", "real", 1.5, 2),
	number("geqo_threshold", "12", "integer", 2, math.MaxInt32),
	number("hash_mem_multiplier", "2", "real", 1, 1000),
	number("recursive_worktable_factor", "10", "real", 0.001, 1e6),
	choice("force_parallel_mode", "off", "off on regress"),
	blocks("min_parallel_index_scan_size", "512kB"),
	blocks("min_parallel_table_scan_size", "8MB"),
	memory("effective_cache_size", "4GB"),
	memory("maintenance_work_mem", "64MB"),
	memory("temp_buffers", "8MB"),
	memory("work_mem", "4MB"),
},
	numbers("real", 0, math.MaxFloat64, `cpu_index_tuple_cost=0.005 cpu_operator_cost=0.0025 cpu_tuple_cost=0.01
		parallel_setup_cost=1000 parallel_tuple_cost=0.1 random_page_cost=4 seq_page_cost=1`),
	numbers("real", -1, math.MaxFloat64, "jit_above_cost=100000 jit_inline_above_cost=500000 jit_optimize_above_cost=500000"),
	numbers("integer", 0, 1024, "max_parallel_maintenance_workers=2 max_parallel_workers=8 max_parallel_workers_per_gather=2"),
	numbers("integer", 0, math.MaxInt32, "geqo_generations=0 geqo_pool_size=0"),
	each("enable_partitionwise_aggregate enable_partitionwise_join", func(name string) definition { return boolean(name, "off") }),
	each(`check_function_bodies enable_async_append enable_bitmapscan enable_gathermerge enable_hashagg enable_hashjoin
		enable_incremental_sort enable_indexonlyscan enable_material enable_memoize enable_mergejoin enable_nestloop
		enable_parallel_append enable_parallel_hash enable_partition_pruning enable_seqscan enable_sort enable_tidscan
		escape_string_warning geqo jit jit_expressions jit_tuple_deforming parallel_leader_participation
		synchronize_seqscans`, func(name string) definition { return boolean(name, "on") }),
)

// numbers defines settings with the same range. Each is given as name=initial.
func numbers(kind string, least, most float64, list string) []definition {
	return each(list, func(item string) definition {
		name, initial, _ := strings.Cut(item, "=")
		return number(name, initial, kind, least, most)
	})
}

func each(names string, define func(string) definition) (all []definition) {
	for name := range strings.FieldsSeq(names) {
		all = append(all, define(name))
	}
	return all
}

// Reported returns the settings whose changes PostgreSQL's protocol reports.
func (s *State) Reported(c *Context) map[string]string {
	all := map[string]string{}
	for name := range strings.FieldsSeq(`application_name client_encoding DateStyle default_transaction_read_only in_hot_standby
		integer_datetimes IntervalStyle is_superuser server_encoding server_version session_authorization standard_conforming_strings TimeZone`) {
		all[name], _ = s.Show(name, c) // the name exists
	}
	return all
}

// Rows returns the rows of pg_settings.
func (s *State) Rows(c *Context) (rows []map[string]string) {
	for _, name := range c.Names() {
		d, _ := c.find(name) // the name exists
		row := map[string]string{
			"name": name, "setting": d.raw(s, c), "boot_val": d.raw(new(State), c), "reset_val": d.raw(&State{Values: s.initial}, c),
			"vartype": cmp.Or(d.kind, "string"), "context": "user", "source": "default", "pending_restart": "f",
		}
		if d.set == nil {
			row["context"] = "internal"
		}
		if d.unit != "" {
			row["unit"] = d.unit
		}
		if row["setting"] != row["reset_val"] {
			row["source"] = "session"
		} else if s.startup[name] != nil {
			row["source"] = "client"
		}
		rows = append(rows, row)
	}
	return rows
}

var messageLevels = map[string]int{"log": 1, "info": 2, "notice": 3, "warning": 4, "error": 5}

// Sends reports whether client_min_messages admits a level, such as "notice".
func (v *Values) Sends(level string) bool {
	return level == "info" || messageLevels[level] >= messageLevels[v.texts.get("client_min_messages", "notice")]
}

// RowSecurity reports whether row policies may apply. If not, a statement that is subject to them fails.
func (v *Values) RowSecurity() bool { return v.texts.get("row_security", "on") == "on" }

// ShowsTableOptions reports whether pg_class has the options that PostgreSQL lacks.
func (v *Values) ShowsTableOptions() bool { return v.texts.get("kalam.table_options", "on") == "on" }

// AtLeast returns the position that statements must include, as the client has written it, or "".
func (v *Values) AtLeast() string { return v.texts.get("kalam.at_least", "") }

// UsesIndexes reports whether queries may run on keys and indexes.
func (v *Values) UsesIndexes() bool { return v.texts.get("enable_indexscan", "on") == "on" }

const replicationRole = "session_replication_role"

// IsReplica reports whether foreign keys and ordinary triggers are off.
func (v *Values) IsReplica() bool { return v.texts.get(replicationRole, "") == "replica" }
