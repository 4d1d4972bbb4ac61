export { NOT_YET } from '../compat/old-request-emulation.js';
