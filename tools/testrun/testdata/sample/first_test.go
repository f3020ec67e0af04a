package sample

import "testing"

func TestFirstTier(t *testing.T) { t.Fatal("this test belongs to another tier") }
