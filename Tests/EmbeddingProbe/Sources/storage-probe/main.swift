import Bytes
import FileLog
import Foundation
import RaftRuntime
import RaftTesting

// Checks a storage from outside the package. Takes an empty folder; fails if a rule is broken.
let folder = URL(filePath: CommandLine.arguments[1])

let fixture = RaftLogStorageFixture(
    make: { [folder] in try FileLogStorage(folder: folder.appending(path: UUID().uuidString)) },
    reopenAfterCrash: { try FileLogStorage(folder: $0.folder) }
)
let report = try RaftLogStorageSuite(fixture).run()
print("the suite: \(report.scenarios) scenarios, \(report.crashes) crashes")

var trial = StateMachineTrial(stateMachine: { MemoryStateMachine() }) { number in
    MemoryStateMachine.Command.set(key: "key", value: "\(number)").encoded
}
trial.storage = fixture
trial.commands = 40
print("a simulated cluster: \(try trial.run(seed: 1).acknowledged) commands")
