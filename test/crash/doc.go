// Package crash tests whole nodes on failing disks. It records the disk operations of a scripted
// workload and then simulates a power loss at each operation, with each policy for unsynced
// changes. The node must restart from the resulting image with everything that it acked or
// promised.
//
// A normal run executes as many cases as time allows, in random order, and logs the count;
// NIGHTLY=1 runs all of them. CRASHLIFE_KEEP=directory saves the image of a failed case for
// inspection or replctl verify. CRASHLIFE_LOG=1 prints the logs of all nodes.
package crash
