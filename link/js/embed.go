// Package js contains the modules of the JavaScript client, which the server serves to browsers.
package js

import "embed"

// Modules holds the client's source files.
//
//go:embed *.js
var Modules embed.FS
