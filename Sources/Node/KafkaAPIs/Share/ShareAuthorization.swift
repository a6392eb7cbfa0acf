import KafkaMessages
import NodeCore
import RecordAPIs
import Security

/// Read on the group, and on each topic of the session; the handler checks those.
extension ShareFetchRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(groupId.flatMap { access.denial(of: .read, on: .group($0)) }, Response()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }
}

/// Read on the group, and on each topic; the handler checks those.
extension ShareAcknowledgeRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(groupId.flatMap { access.denial(of: .read, on: .group($0)) }, Response()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }
}
