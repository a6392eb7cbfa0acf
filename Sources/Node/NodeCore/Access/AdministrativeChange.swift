/// One item of a request that changes the cluster, for the audit log.
package struct AdministrativeChange: Hashable {
    /// Such as `topic:orders`.
    let resource: String
    /// A description, which never contains a secret.
    let detail: String
    /// The item's error code in the response.
    let code: Int16

    package init(_ resource: String, _ detail: String, code: Int16) {
        self.resource = resource
        self.detail = detail
        self.code = code
    }
}
