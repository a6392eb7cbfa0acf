import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol

/// A group's entry in a ConsumerGroupDescribe, ShareGroupDescribe or StreamsGroupDescribe response.
protocol DescribedGroup: Sendable {
    init()

    var groupId: String { get set }
    var errorCode: Int16 { get set }
    var errorMessage: String? { get set }
}

extension ConsumerGroupDescribeResponse.DescribedGroup: DescribedGroup {}
extension ShareGroupDescribeResponse.DescribedGroup: DescribedGroup {}
extension StreamsGroupDescribeResponse.DescribedGroup: DescribedGroup {}

extension DescribedGroup {
    init(_ id: String, _ error: ErrorCode, _ message: String? = nil) {
        self.init()
        (groupId, errorCode, errorMessage) = (id, error.rawValue, message)
    }
}

extension GroupService {
    /// The group's entry, or an entry with the error.
    ///
    /// A group of another type is "not found", and admin clients then send DescribeGroups.
    func describe<Group: DescribedGroup>(
        _ id: String,
        type: String,
        _ find: @Sendable (Shard) -> Group?
    ) async -> Group {
        guard !id.isEmpty else { return Group(id, .invalidGroupId) }
        guard let found = await read(key: id, find) else {
            return Group(id, await refusal(key: id))
        }
        return found ?? Group(id, .groupIdNotFound, "no \(type) group has this id")
    }
}
