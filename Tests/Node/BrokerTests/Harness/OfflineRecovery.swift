import Bytes
import KafkaProtocol
import Platform
import Simulator

@testable import Inspection

/// `recover` on the disks of stopped nodes.
extension NodeCluster {
    /// Runs a process on the disk of a stopped node.
    func runTool<T>(
        on id: NodeID,
        _ body: (SimulatedFileSystem) throws -> T
    ) rethrows -> T {
        let disk = machine(id).disk
        if !disk.isOn { disk.powerOn() }
        let process = SimulatedPlatform(simulation, host: "tool", files: disk)
        defer { process.end() }
        return try body(disk)
    }

    func recover(
        _ disk: SimulatedFileSystem,
        with states: [String] = [],
        save: String? = nil,
        apply plan: String? = nil
    ) throws -> String {
        var request = DirectoryRecovery.Request()
        (request.stateFiles, request.savePath, request.confirmedPlan) = (states, save, plan)
        return try DirectoryRecovery.run(request, in: "/data", files: disk, now: WallTime(1 << 40))
    }

    func planID(in text: String) -> String { String(text.split(separator: " ")[1]) }

    /// Gives each of the nodes the states of all, and returns the paths.
    func saveStates(of ids: [NodeID]) throws -> [String] {
        try ids.map { id in
            let path = "/data/node\(id).state"
            _ = try runTool(on: id) { try recover($0, save: path) }
            let bytes = ByteSlice(machine(id).disk.contents(path))
            for other in ids {
                try runTool(on: other) { try $0.replaceAtomically(path, with: bytes) }
            }
            return path
        }
    }

    func recoverAndStart(_ ids: [NodeID]) throws {
        for machine in machines { machine.kill() }
        let states = try saveStates(of: ids)
        for id in ids {
            try runTool(on: id) { disk in
                let plan = planID(in: try recover(disk, with: states))
                _ = try recover(disk, with: states, apply: plan)
            }
            machine(id).start()
        }
        for id in ids { try machine(id).waitReady() }
    }
}
