// Package healthcheck checks the health of the application that a node serves.
package healthcheck
