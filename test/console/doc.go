// Package console tests the web console: its types, its style, its size, and its behavior in Chromium
// against the real binary. The browser tests are in service/console/web/test.
package console
