import Platform
import Simulator
import TestSupport
import Testing

@testable import chronik_bench

struct `Bench limits` {
    private let simulation = Simulation(seed: 1)

    private func append(
        _ options: String,
        on disk: SimulatedFileSystem
    ) throws -> AppendProbe.Figures {
        let platform = SimulatedPlatform(simulation, host: "machine", files: disk)
        let probe = AppendProbe(
            settings: try BenchSettings(line: "limits \(options)"),
            platform: platform
        )
        let result = platform.run(for: .seconds(100)) {
            try await platform.makeWorker(name: "setup")
                .run { Result { try disk.createDirectory("/d") } }.get()
            return try await probe.measure(in: "/d", for: .seconds(50))
        }
        return try unwrap(result).get()
    }

    @Test(arguments: [1, 4, 70])
    func `each byte is appended once, and each piece synced`(files: Int) throws {
        let disk = SimulatedFileSystem(simulation)
        let total = files * 2 * 8192
        let figures = try append(
            "--files \(files) --append-bytes 5000 --total-bytes \(total)",
            on: disk
        )
        expectEqual(figures.pieceBytes, 8192)
        expectEqual(figures.totalBytes, total)
        expectEqual(
            disk.paths.map { disk.contents($0).count },
            Array(repeating: 2 * 8192, count: files)
        )
        expectEqual(disk.syncs, 2 * files)
        expectEqual(disk.misaligned, 0)
    }

    @Test func `appending leaves half of the free space`() throws {
        let disk = SimulatedFileSystem(simulation)
        disk.capacity = 64 << 10
        try expectEqual(append("--append-bytes 4KiB", on: disk).totalBytes, 32 << 10)
    }

    @Test func `the latency limit is the faster sync plus a round trip`() {
        var figures = MachineLimits.Figures()
        figures.bufferedSync.record(100)
        figures.loopback.record(20)
        expectEqual(figures.syncPlusRoundTrip, 120)
        figures.directSync.record(70)
        expectTrue(figures.json.text.contains(#""sync_plus_round_trip_p50_us":0.090"#))
    }

    @Test func `what was not measured is not reported`() {
        func has(_ only: MachineLimits.Limit?) -> [Bool] {
            let json = MachineLimits.Figures(only: only).json.text
            return ["sync_4k_direct_p50_us", "sequential_read", "append_once"].map {
                json.contains($0)
            }
        }
        expectEqual(has(nil), [true, true, true])
        expectEqual(has(.sync), [true, false, false])
        expectEqual(has(.append), [false, false, true])
    }
}
