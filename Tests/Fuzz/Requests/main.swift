import FuzzDriver
import KafkaMessages

let requestKeys = MessageCatalog.all.compactMap { ($0 as? any KafkaRequest.Type)?.apiKey }
    .sorted { $0.rawValue < $1.rawValue }
require(RequestType.all.map(\.key) == requestKeys, "the APIs are \(requestKeys)")

// A stream and how it is cut into reads; or a message's number, its version and its bytes; or a
// node call about transactions, statistics, members, undo or the console; or a survivor's state.
FuzzProgram.run(seeds: RequestSeeds.all) { bytes in
    var input = FuzzInput(bytes)
    let kind = input.byte()
    guard kind != TransactionCalls.kind else { return TransactionCalls.check(input.rest()) }
    guard kind != ConsoleCalls.kind else { return ConsoleCalls.check(input.rest()) }
    guard kind != BackupCalls.kind else { return BackupCalls.check(input.rest()) }
    guard kind != ReplicationCalls.kind else { return ReplicationCalls.check(input.rest()) }
    guard kind != StatisticsCalls.kind else { return StatisticsCalls.check(input.rest()) }
    guard kind != MemberCalls.kind else { return MemberCalls.check(input.rest()) }
    guard kind != UndoCalls.kind else { return UndoCalls.check(input.rest()) }
    guard kind != SavedStates.kind else { return SavedStates.check(input.rest()) }
    guard kind != ClientMetricsInputs.kind else { return ClientMetricsInputs.check(input.rest()) }
    guard kind != UserKeyInputs.kind else { return UserKeyInputs.check(input.rest()) }
    guard kind != DelegationTokenInputs.kind else {
        return DelegationTokenInputs.check(input.rest())
    }
    switch kind & 1 {
    case 0:
        let pieces = input.byte()
        ClientStream.check(input.rest(), pieces: pieces)
    default:
        let codec = Codec.all[Int(input.byte()) % Codec.all.count]
        let version = codec.versions.lowerBound + Int16(input.byte()) % Int16(codec.versions.count)
        codec.check(input.rest(), version)
    }
}
