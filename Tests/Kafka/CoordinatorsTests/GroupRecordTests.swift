import Bytes
import ClusterMetadata
import KafkaMessages
import TestSupport
import Testing

@testable import Coordinators

struct GroupRecordTests {
    @Test func `a group's record has version 1 wherever that loses nothing`() throws {
        let cases: [(FeatureLevel, instance: String?, version: Int16)] = [
            (.level5, nil, 1), (.level5, "static", 3), (.level4, nil, 3),
        ]
        for (level, instance, version) in cases {
            var value = GroupMetadataValue()
            (value.currentStateTimestamp, value.members) = (1_234, [.init()])
            (value.members[0].groupInstanceId, value.members[0].rebalanceTimeout) = (instance, 9)
            let record = GroupRecords.group("g", value, level: level)
            expectEqual(record.value?.loadBigEndian(at: 0, as: Int16.self), version)
            var decoded: GroupMetadataValue?
            if case .group(_, let found) = try GroupRecords.decode(record) { decoded = found }
            expectEqual(decoded, value)
        }
    }
}
