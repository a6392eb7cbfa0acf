import Bytes
import ClusterMetadata
import LogStorage
import PartitionStates
import TestSupport
import Testing

@testable import Partitions

struct PartitionStateTests {
    private func commandTag<State: PartitionState>(of _: State.Type) -> UInt8 { State.Command.tag }

    @Test func `no registered state has the tag of another, or of the partition's own`() {
        let states = RegisteredStates.all
        let sections = states.map { $0.tag } + CheckpointSections.Tag.allCases.map(\.rawValue)
        expectEqual(Set(sections).count, sections.count)
        let commands = states.map { commandTag(of: $0) }
        expectEqual(Set(commands).count, commands.count)
        for entry in commands.map({ ByteSlice([$0]) }) {
            expectEqual(PartitionCommand(decoding: entry), .feature(entry))
            expectTrue(!states.contains { $0.takes(entry) })
        }
    }

    @Test func `the states keep the tags that releases have stored`() {
        let tags = RegisteredStates.all.map { "\($0.kind) \(commandTag(of: $0)) \($0.tag)" }
        expectTrue(tags.starts(with: ["deliveryState 100 100", "link 120 120"]))
    }
}
