import Platform
import TestSupport
import Testing

@testable import chronik

struct `What the doctor finds` {
    @Test(arguments: [
        ("127.0.0.1:1", "node.example:1", true), ("localhost:1", "192.0.2.1:1", true),
        ("[::1]:1", "node.example:1", true), ("127.0.0.1:1", "localhost:1", false),
        ("node.example:1", "192.0.2.1:1", false),
    ])
    func `loopback is of no use to a remote client`(
        advertised: String,
        by: String,
        fails: Bool
    ) throws {
        let (address, bootstrap) = (
            try unwrap(SocketAddress(advertised)), try unwrap(SocketAddress(by))
        )
        expectEqual(
            (ListenerCheck.unusable(address, "node 1", reachedBy: [bootstrap]) != nil),
            fails
        )
    }

    @Test func `clocks are compared with each other, not only with this machine's`() {
        expectEqual(ClockCheck.compare([("a", 1_500), ("b", 0)]).status, .ok)
        expectEqual(
            ClockCheck.compare([("a", 1_500), ("b", -1_500)]).detail,
            "a is 3 s ahead of b"
        )
    }

    @Test func `a Date header is read, or refused`() {
        expectEqual(ClockCheck.milliseconds("Sun, 06 Nov 1994 08:49:37 GMT"), 784_111_777_000)
        for header in ["", "Sun, 06 Nox 1994 08:49:37 GMT", "x 1 Nov 99999999999999999999 : GMT"] {
            expectNil(ClockCheck.milliseconds(header))
        }
    }

    @Test(arguments: [
        ("/data", "xfs"), ("/data/a b/wal", "nfs4"), ("/database", "ext4"), ("/run/disk", "tmpfs"),
    ])
    func `a directory is on the last mount above it`(path: String, type: String) {
        let table = MountTable(
            #"""
            /dev/vda / ext4 rw 0 0
            /dev/vdb /data xfs rw 0 0
            host:/share /data/a\040b nfs4 rw 0 0
            /dev/vdc /run/disk btrfs rw 0 0
            tmpfs /run tmpfs rw 0 0
            """#
        )
        expectEqual(table.fileSystem(of: path), type)
    }

    @Test func `only a tested file system on a disk passes`() {
        let types = ["xfs", "tmpfs", "overlay", "zfs", nil]
        expectEqual(
            types.map { MachineCheck.fileSystem($0).status },
            [.ok, .warning, .warning, .warning, .skipped]
        )
    }

    @Test func `a machine that is short of something gets a remedy`() {
        let short = [
            MachineCheck.freeSpace(1 << 29, of: 1 << 30),
            MachineCheck.freeSpace(2 << 30, of: 1 << 40),
            MachineCheck.syncLatency(.milliseconds(20)), MachineCheck.openFiles(limit: 1_024),
            MachineCheck.memory(bytes: 1 << 28),
        ]
        expectEqual(short.map(\.status), [.failed, .warning, .warning, .warning, .warning])
        expectTrue(short.allSatisfy { $0.remedy != nil })
        expectNil(MachineCheck.freeSpace(1 << 39, of: 1 << 40).remedy)
    }
}
