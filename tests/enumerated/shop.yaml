openapi: 3.0.3
paths:
  /notes:
    post:
      responses:
        200:
          content:
            application/json:
              schema: {properties: {note: {properties: {code: {type: string}}}}}
  /notes/{code}:
    delete: {responses: {204: {}}}
  /drafts:
    put:
      operationId: createDrafts
      responses:
        200:
          content:
            application/json:
              schema: {properties: {sid: {type: string, pattern: "^DR[0-9a-f]{32}$"}}}
  /drafts/{Sid}:
    delete: {responses: {204: {}}}
