package policy

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
)

// columns defines the columns of docs and of the other tables that statements read and write.
const columns = "(id INT PRIMARY KEY, tenant TEXT, owner TEXT, room INT, n INT, body TEXT, readers TEXT[])"

// tables creates docs and the tables that its policies read.
const tables = "CREATE TABLE docs " + columns + `;
	CREATE TABLE rooms (id INT PRIMARY KEY, tenant TEXT);
	CREATE TABLE members (id INT PRIMARY KEY, room INT, member TEXT);
	CREATE TABLE profiles (id TEXT PRIMARY KEY, org TEXT);`

// grammar maps a name to the texts that may replace {name}.
type grammar map[string][]string

// drawer generates random text from a grammar.
type drawer struct {
	*rand.Rand
	rules grammar
}

var placeholder = regexp.MustCompile(`\{([a-z_]+|\d+-\d+)\}`)

// expand replaces each {name} with one of its alternatives, and each {3-7} with a number in that
// range.
func (d drawer) expand(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(p string) string {
		name := p[1 : len(p)-1]
		if from, to, ok := strings.Cut(name, "-"); ok {
			low, _ := strconv.Atoi(from)
			high, _ := strconv.Atoi(to)
			return strconv.Itoa(low + d.IntN(high-low+1))
		}
		return d.expand(d.pick(d.rules[name]...))
	})
}

func (d drawer) pick(of ...string) string { return of[d.IntN(len(of))] }

// rows returns an INSERT of rows whose keys start at first. The other values are generated from
// rest.
func (d drawer) rows(into string, first, count int, rest string) string {
	var all []string
	for i := range count {
		all = append(all, fmt.Sprintf("(%d, %s)", first+i, d.expand(rest)))
	}
	return "INSERT INTO " + into + " VALUES " + strings.Join(all, ", ") + ";\n"
}

// policy generates a CREATE POLICY on docs, in which any clause may be omitted. The arguments of
// using indicate whether the policy is restrictive and whether it applies to SELECT.
func (d drawer) policy(name string, using func(restrictive, selects bool) string) string {
	command, restrictive := d.pick("ALL", "ALL", "ALL", "SELECT", "INSERT", "UPDATE", "DELETE"), d.IntN(5) == 0
	sql := "CREATE POLICY " + name + " ON docs"
	if restrictive {
		sql += " AS RESTRICTIVE"
	}
	sql += " FOR " + command + d.pick("", "", "", " TO editor", " TO editor, other", " TO other")
	if command != "INSERT" && d.IntN(5) > 0 {
		sql += " USING (" + d.expand(using(restrictive, command == "ALL" || command == "SELECT")) + ")"
	}
	if command != "SELECT" && command != "DELETE" && d.IntN(2) == 0 {
		sql += " WITH CHECK (" + d.expand("{condition}") + ")"
	}
	return sql + ";\n"
}

// conditions returns the grammar for policy conditions on docs. A guard is true only for rows of
// tenant a, rows that ann owns or may read, and rows in her rooms. The claim named "missing" is
// absent from all tokens.
func conditions() grammar {
	return grammar{
		"guard": {
			"tenant = jwt('tenant')", "owner = current_user_id()", "lower(owner) = (SELECT current_user_id())",
			"(tenant = jwt('tenant') OR jwt('missing') = 'true')", "(jwt('missing') = tenant OR {guard})",
			"current_user_id() = ANY (readers)",
			"room IN (SELECT room FROM members WHERE member = current_user_id())",
			"room IN (SELECT id FROM rooms)",
			"EXISTS (SELECT 1 FROM members m WHERE m.room = docs.room AND m.member = current_user_id())",
			"EXISTS (SELECT 1 FROM rooms r WHERE r.id = docs.room)",
			"tenant = (SELECT org FROM profiles WHERE id = current_user_id())",
			"room IN (SELECT id FROM rooms WHERE tenant = (SELECT org FROM profiles WHERE id = current_user_id()))",
			"CASE WHEN n > 4 THEN owner = current_user_id() ELSE tenant = 'a' END",
			"({guard} OR {guard})", "({guard} AND {condition})",
		},
		"condition": {
			"{guard}", "{guard}", "{guard}", "NOT ({guard})", "({guard}) IS NOT FALSE", "true", "true", "n > {0-4}", "n IS NOT NULL",
			"current_user_id() <> ALL (readers)", "tenant IS DISTINCT FROM jwt('missing')", "owner <> 'bob'",
			"room NOT IN (SELECT room FROM members WHERE member = current_user_id())",
			"NOT EXISTS (SELECT 1 FROM rooms r WHERE r.id = docs.n)",
			"({condition} OR {condition})",
		},
		"rooms_guard": {
			"tenant = jwt('tenant')", "tenant = (SELECT org FROM profiles WHERE id = current_user_id())",
			"id IN (SELECT room FROM members WHERE member = current_user_id())",
		},
		"tenant":  {"'a'", "'a'", "'a'", "'b'", "NULL"},
		"owner":   {"'ann'", "'ann'", "'ann'", "'bob'", "NULL"},
		"room":    {"{1-4}", "{1-4}", "{1-4}", "NULL"},
		"readers": {"ARRAY['ann']", "ARRAY['bob', 'ann']", "ARRAY['bob']", "ARRAY['bob', NULL]", "NULL"},
		"values":  {"{tenant}, {owner}, {room}, {1-9}, '{1-9}', {readers}"},
	}
}

// claims are the claims of ann's tokens.
var claims = []string{`,"tenant":"a"`, `,"tenant":"a"`, `,"tenant":"a"`, `,"tenant":null`, ``}
