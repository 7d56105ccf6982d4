package longlock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestHoldersOfAMutexTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var holders sync.WaitGroup
		began := time.Now()
		for range 3 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("three holders for one second each took %s", took)
		}
	})
}

func TestAllCallersOfOnceWaitForTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var once Once
		var callers sync.WaitGroup
		began := time.Now()
		for range 3 {
			callers.Go(func() {
				once.Do(func() { time.Sleep(time.Second) })
				if took := time.Since(began); took != time.Second {
					t.Errorf("Do returned after %s", took)
				}
			})
		}
		callers.Wait()
	})
}
