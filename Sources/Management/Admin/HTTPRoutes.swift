/// The API that an HTTP server serves; called on the server's thread.
package protocol HTTPRoutes: Sendable {
    /// `nil` for the server's own limit.
    func maxBodyBytes(of path: String) -> Int?

    func respond(_ request: AdminRequest) -> AdminOutcome

    /// An error of the server itself, in this API's format.
    func error(_ status: Int, _ message: String) -> AdminResponse

    /// The last change to every response, including the server's own; `request` has no body.
    func finish(_ response: AdminResponse, to request: AdminRequest) -> AdminResponse

    /// `nil` if the limits on connections and bodies bound the memory enough.
    var memory: PortMemory? { get }
}

extension HTTPRoutes {
    package var memory: PortMemory? { nil }

    package func finish(_ response: AdminResponse, to request: AdminRequest) -> AdminResponse {
        response
    }
}

extension AdminRoutes: HTTPRoutes {
    package func maxBodyBytes(of path: String) -> Int? {
        LinkRoute.serves(path) ? LinkRoute.maxBodyBytes : ConsoleOperation.maxBodyBytes(of: path)
    }

    package func error(_ status: Int, _ message: String) -> AdminResponse {
        .error(status, message)
    }
}
