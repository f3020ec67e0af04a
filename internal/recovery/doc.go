// Package recovery reaches a point in a group's history: it takes a base, reads the log after it,
// and stops at a target.
//
//	Base                  archive.Frames                  Target
//	  empty                 the archive   ─┐                the end
//	  a checkpoint          an open log    ├─ Join ──▶      an LSN      ──▶ Point
//	  a backup              a directory    │                a time
//	    │                   a quarantine   │                an effect
//	    │                   a peer        ─┘                  │
//	    └──────────────────────▶ Build ◀──────────────────────┘
//
// [Search] is the only rule that places a target in a log. It is pure, so a promotion and a restore
// choose the same record. Every source of frames is built on [archive.Checked], which verifies the
// hash chain. [Build] is the only replay outside the applier.
//
// The callers install a state, and ask for any consent, because the order of those steps protects
// them against crashes.
package recovery
