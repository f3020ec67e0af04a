// Package params has the parameters of CONFIG GET and CONFIG SET.
package params
