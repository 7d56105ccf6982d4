package builtin

import "strings"

// InsteadOf says what to use in place of a function of another database. It returns "" if it does
// not know the function.
func InsteadOf(function string) string {
	function = strings.ToLower(function)
	if f := functionOf(function); f != nil && f.volatile != nil { // a SELECT does not have it
		return f.call + " is for INSERT ... VALUES and for DEFAULT; a SELECT has uuid_v7()"
	}
	switch function {
	case "to_char", "date_format":
		return "strftime(time, '%Y-%m-%d') writes times"
	case "to_date", "str_to_date":
		return "strptime(text, '%d.%m.%Y') reads times, and text::DATE those written 2024-01-31"
	case "to_number", "convert":
		return "write CAST(value AS type)"
	case "nvl", "isnull":
		return "coalesce(a, b) gives the first value that is not NULL, a IS NULL tests for it"
	case "getdate", "sysdate", "getutcdate", "systimestamp", "statement_timestamp", "clock_timestamp":
		return "now() gives the time"
	case "curdate", "utc_date":
		return "current_date gives the day"
	case "datetime", "julianday":
		return "now() gives the time, text::TIMESTAMP reads one"
	case "unix_timestamp", "unixepoch":
		return "epoch(time) gives the seconds since 1970"
	case "from_unixtime":
		return "to_timestamp(seconds) gives the time"
	case "dateadd", "timestampadd", "adddate", "subdate":
		return "write time + INTERVAL 1 DAY"
	case "timestampdiff":
		return "date_diff('day', a, b) counts the days from a to b"
	case "charindex", "locate", "patindex":
		return "strpos(text, part) finds a part"
	case "find_in_set":
		return "list_contains(string_split(text, ','), part) does that"
	case "last_insert_id", "last_insert_rowid", "scope_identity":
		return "INSERT ... RETURNING id gives the ids of new rows"
	case "nextval", "setval", "currval", "lastval":
		return "sequence functions work in VALUES, SET and the outermost select list, and nextval('name') alone can be a DEFAULT"
	case "rand":
		return "random() gives a number from 0 to 1"
	case "newid":
		return "uuid_v7() makes an id"
	case "json_build_object":
		return "json_object('name', value) does that"
	case "json_build_array":
		return "json_array(a, b) does that"
	case "json_agg", "json_arrayagg":
		return "json_group_array(value) does that"
	case "json_object_agg", "json_objectagg":
		return "json_group_object(name, value) does that"
	case "json_array_elements", "openjson", "json_table":
		return "json_each(value) in FROM gives the elements"
	case "regexp_like", "regexp_match":
		return "regexp_matches(text, pattern) does that"
	}
	return ""
}
