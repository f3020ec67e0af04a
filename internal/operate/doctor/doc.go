// Package doctor tells what is wrong with the set-up of a cluster, and the cure of each thing in a line to type or a setting to write.
//
// Each node looks at its own host (package host) and at its ways to the others; what lies between nodes is judged here, from the answers of all. Whether somebody would take over is not judged
// here: one function knows (R18), and its answer comes with the status.
package doctor
