import Foundation
import Platform
import Synchronization
import TestSupport
import Testing

struct CoverageMarkTests {
    @Test func `a watcher is notified of the marks of its own thread`() {
        let watched = CoverageMark("watched")
        let recorder = Mutex<[UInt64]>([])
        CoverageMark.startCounting()
        CoverageMark.watch { mark, number, _ in
            if mark == watched { recorder.withLock { $0.append(number) } }
        }
        watched.hit(1)
        let other = Thread { watched.hit(2) }
        other.start()
        while !other.isFinished { usleep(1_000) }
        watched.hit(3)
        CoverageMark.watch(nil)
        watched.hit(4)
        expectEqual(recorder.withLock { $0 }, [1, 3])
    }
}
