// Package callers keeps the privileges of open connections and streams up to date. A short request
// is checked once. A long-lived caller is checked again when user privileges change and when its
// token expires.
package callers
