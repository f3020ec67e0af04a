package lua

import (
	"testing"
	"testing/synctest"
)

// runner returns a function that runs text, always in the same interpreter.
func runner(t *testing.T, text string) func() {
	chunk, err := Compile(text, "test")
	if err != nil {
		t.Fatal(err)
	}
	thread, main := New(), chunk.Value()
	return func() {
		if err := thread.Run(t.Context(), Unlimited, func() { thread.Call(main) }); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCallsAndNumbersDoNotAllocate(t *testing.T) {
	run := runner(t, `
		local function add(a, ...) return a + math.floor(...) end
		local sum = 0
		for i = 1, 1000 do sum = add(sum, i + 0.5) end
		assert(sum == 500500)`)
	if n := testing.AllocsPerRun(10, run); n > 10 {
		t.Errorf("%v allocations for 2,000 calls", n)
	}
}

// synctest.Test fails if a goroutine is left behind.
func TestCoroutinesEndWithTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner(t, `coroutine.wrap(function()
			coroutine.wrap(function() coroutine.yield() end)()
			coroutine.yield()
		end)()`)()
	})
}
