version: "2"
run:
  timeout: 30m
  concurrency: 2
linters:
  default: none
  enable:
    - bodyclose
    - depguard
    - durationcheck
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - godot
    - govet
    - ineffassign
    - misspell
    - modernize
    - nilerr
    - noctx
    - nolintlint
    - perfsprint
    - predeclared
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
  settings:
    depguard:
      rules:
        everywhere:
          list-mode: lax
          deny:
            - pkg: log$
              desc: use log/slog
            - pkg: math/rand$
              desc: use math/rand/v2
            - pkg: github.com/cockroachdb/pebble$
              desc: dragonboat needs its own old version of it; ours is pebble/v2
            - pkg: io/ioutil
              desc: deprecated
        raft:
          files: ["$all", "!**/log/**", "!**/internal/net/peer/**", "!**/bench/**"]
          list-mode: lax
          deny:
            - pkg: github.com/lni/dragonboat
              desc: only the log and its transport depend on the Raft library
        clients:
          files: ["**/link/**", "**/api/wire/**"]
          list-mode: lax
          deny:
            - pkg: kalamlog.dev/kalam/log
              desc: clients know the wire alone
            - pkg: kalamlog.dev/kalam/query
              desc: clients know the wire alone
    exhaustive: # a new member, such as a column type, is named in each of these switches and maps
      check: [switch, mapliteral]
      default-signifies-exhaustive: false
      ignore-constants: ['/internal/sql/datum\.([a-z]|TinyInt|HugeInt|U[A-Za-z]*Int|BigNum|TimeTZ|AnyList|Struct)'] # kinds that no column has
      ignore-types: # in switches over these a default stands for the members without a case
        - ^(github\.com/(apache|parquet-go|pganalyze|tidwall)/|google\.golang\.org/protobuf/|reflect\.)
        - /(api/kafka/coordinator\.groupState|test/chaos/history\.(Kind|Outcome)|internal/sql/(funckind\.FunctionKind|expr\.Place)|internal/problem\.(Code|Reason)|link\.use|log/internal/types\.GroupID)$
        - /(materializer/(mutation\.Op|rejection\.Mismatch)|query/parse\.(AlterationKind|TokenKind|hidden)|query/parse/sqltree\.Kind|subscribe/event\.Type)$
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Now$
          msg: take a clock.Clock
        - pattern: ^time\.Sleep$
          msg: wait for the condition itself
        - pattern: ^fmt\.Print(ln|f)?$
          msg: write to a given io.Writer
    godot:
      scope: declarations
    misspell:
      ignore-rules: [nmae, millenium, lenght, signins, ect] # deliberate in tests, an alias of DuckDB's, a setting and a time zone
    nolintlint:
      require-explanation: true
      require-specific: true
    perfsprint:
      strconcat: false
      errorf: false
    staticcheck: # its defaults, and no tagged switch for conditions about a few column types: that would have to list all
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1002]
    errcheck:
      exclude-functions:
        - (io.Closer).Close
        - (*net/http.Response.Body).Close
        - (*database/sql.Rows).Close
        - (*database/sql.DB).Close
        - (*os.File).Close
        - (io/fs.File).Close
        - (net.Listener).Close
        - os.RemoveAll
        - (*kalamlog.dev/kalam/materializer.View).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: receiver-naming
        - name: superfluous-else
        - name: unreachable-code
        - name: unused-parameter
        - name: var-naming
          arguments: [[], [], [{skip-package-name-checks: true}]]
    sloglint:
      no-mixed-args: true
      key-naming-case: snake
      static-msg: true
  exclusions:
    rules:
      - path: _test\.go
        linters: [exhaustive]
      - text: 'missing keys in map literal: types\.FirstGroup$' # ignore-types misses the alias log.GroupID
        linters: [exhaustive]
      - path: _test\.go|^(bench|cmd|test)/|^internal/(system/clock|net/peer)/|^log/simraft/
        linters: [forbidigo]
        text: time\.(Now|Sleep)
      - path: _test\.go # the speed of building a test's statement does not matter
        linters: [perfsprint]
        text: concat-loop
      - path: ^log/types\.go # aliases, which are documented at their definitions
        linters: [revive]
        text: exported
      - path: ^(cmd|examples|test)/
        linters: [forbidigo]
      - path: _test\.go
        linters: [noctx, errcheck, bodyclose, revive]
formatters:
  enable: [gofumpt, gci]
  settings:
    gci:
      sections: [standard, default, localmodule]
    gofumpt:
      module-path: kalamlog.dev/kalam
