// Package params implements the parameters of CONFIG GET and CONFIG SET.
package params
